"""Timelines, as writers and readers share them: their owners, descent and locks, and which segments they keep."""
