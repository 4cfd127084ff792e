"""Users get equal time, whatever the number and the cost of their writes."""

from actcd.actors.extensions.turns import Turns


def test_cheap_work_passes_expensive_work_and_each_user_keeps_its_order():
    done = []
    turns = Turns(lambda: sum(10 if name.isupper() else 1 for name in done))

    def work(names):
        for name in names:
            done.append(name)
            yield

    turns.add("batch", work("ABC"))
    turns.add("batch", work("D"))
    turns.run(1)
    for name in "abcdefghijkl":
        turns.add("shop", work(name))
    turns.run(1000)
    assert "".join(done) == "AabcdefghijBklCD"
    assert not turns
