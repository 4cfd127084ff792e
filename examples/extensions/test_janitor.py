import pytest

JANITOR = {"actor": "janitor:Janitor", "options": {"prefix": "/reports/", "keep": 2, "every-s": 1}}


@pytest.mark.etcd(extensions=[JANITOR])
def test_the_next_leader_takes_the_job_over(etcd_cluster):
    etcd_cluster.leader.kill()
    leader = etcd_cluster.leader
    for day in ("monday", "tuesday", "wednesday"):
        leader.client.put(f"/reports/{day}", "done")
    etcd_cluster.advance("3s")
    assert list(leader.dump()) == ["/reports/tuesday", "/reports/wednesday"]
