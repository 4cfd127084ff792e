"""A seeded simulation of the whole archive: the real writers and readers on one thread, in virtual time.

python -m tests.archive_sim 0 200        runs these seeds
python -m tests.archive_sim 17 -v        prints the events and logs of one
"""
