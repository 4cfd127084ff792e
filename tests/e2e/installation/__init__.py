"""The packages, the documented first steps, and programs that use actcd as their store."""
