# Without the image's entry point, as a pod with `command: [actcd]` starts.
services:
  etcd:
    entrypoint: actcd
    volumes: ["data:/var/lib/actcd"]
volumes: {data: {}}
