# Without the image's entry point, as a pod with `command: [actcd]` starts.
services:
  etcd:
    entrypoint: actcd
    environment: [ETCD_ROOT_PASSWORD=sesame]
    volumes: ["data:/var/lib/actcd"]
volumes: {data: {}}
x-password: sesame
