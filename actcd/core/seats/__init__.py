"""A cluster that follows the list `members`. Each entry of the list is a seat: a name and a peer URL.

Every seat asks all others for their reports (report.py), again and again. From one round of answers (survey.py) it
decides what to do with itself (own_step.py), and the leader decides on the next change of the members
(leader_step.py). Nothing else is stored or sent, so any process can end at any point. docs/internals/seats.md has the
rules and their reasons.
"""
