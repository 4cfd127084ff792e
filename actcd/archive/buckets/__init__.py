"""The places that hold the objects of an archive: folders, and buckets of S3, Google Cloud Storage and Azure."""
