"""Users get equal time, whatever the number and the cost of their writes."""

from actcd.actors.extensions.fair_share import FairShare


def test_cheap_work_passes_expensive_work_and_each_user_keeps_its_order():
    done = []
    share = FairShare(lambda: sum(10 if name.isupper() else 1 for name in done))

    def work(names):
        for name in names:
            done.append(name)
            yield

    share.add("batch", work("ABC"))
    share.add("batch", work("D"))
    share.run(1)
    for name in "abcdefghijkl":
        share.add("shop", work(name))
    share.run(1000)
    assert "".join(done) == "AabcdefghijBklCD"
    assert not share
