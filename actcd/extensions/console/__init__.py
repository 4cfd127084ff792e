"""The console: web pages that show a member at work.  See actor.py and docs/console.md."""
