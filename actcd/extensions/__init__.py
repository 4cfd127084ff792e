"""Extensions that come with actcd.

They also serve as examples.  A member runs one only if its configuration names it.
"""
