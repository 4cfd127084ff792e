"""Line coverage of tests, and of the servers and commands that they start."""
