"""The parts of the program that run only in the container image, where it takes the place of etcd."""
