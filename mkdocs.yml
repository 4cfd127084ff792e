# The manual as a site: "make docs" builds it. tools/manual/ adds the generated pages and the documents of this folder.
site_name: actcd
site_description: An etcd v3 server in Python
site_dir: build/site
strict: true
use_directory_urls: false # so that the pages also open as files
hooks: [tools/manual/hooks.py]

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false # fonts would come from another host
  logo: theme/icon.svg
  favicon: theme/icon.svg
  features: [navigation.tabs, navigation.sections, navigation.footer, content.code.copy, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: custom, accent: custom}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: custom, accent: custom}
extra_css: [theme/manual.css]
extra: {generator: false}

markdown_extensions:
  - def_list
  - md_in_html
  - pymdownx.highlight
  - pymdownx.superfences
  - toc: {permalink: true, toc_depth: 3}

plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          paths: [.]
          options:
            filters: ["!^_"]
            heading_level: 2
            inherited_members: true
            merge_init_into_class: true
            members_order: source
            separate_signature: true
            show_attribute_values: false
            show_bases: false
            show_if_no_docstring: true
            show_labels: false
            show_root_full_path: false
            show_root_toc_entry: false
            show_signature_annotations: true
            show_source: false

nav:
  - Start:
      - Overview: index.md
      - Quick start: quick-start.md
      - Benchmark: benchmark.md
      - Changelog: changelog.md
  - Guides:
      - Run:
          - Run a cluster: cluster.md
          - Recover from a disaster: recovery.md
          - Configure and run members: operating.md
          - Size and tune: sizing.md
          - Limits and overload: limits.md
          - Maintain: maintenance.md
          - Upgrade: upgrading.md
          - Know what happens in a failure: failures.md
          - Secure: securing.md
          - Check values with schemas: schemas.md
          - Send webhooks: webhooks.md
          - Add proxies: proxies.md
      - Observe:
          - Monitor: monitoring.md
          - Troubleshoot: troubleshooting.md
          - Use the console: console.md
          - Find and limit heavy users: tenants.md
          - Handle a full disk: full-disks.md
      - Back up and move:
          - Back up continuously: archive.md
          - Use buckets and encryption: archive-buckets.md
          - Migrate from and to etcd: migrating.md
          - Mix with etcd, and downgrade: levels.md
      - Program:
          - Use the Python client: client.md
          - Test your programs: testing.md
          - Embed members: embedding.md
          - Write an extension: adding-an-extension.md
          - Deploy extensions: deploying-extensions.md
          - Run PyTorch jobs: torchrun.md
  - Reference:
      - Settings: reference/settings.md
      - Commands: reference/commands.md
      - Metrics: reference/metrics.md
      - How extensions run: extensions.md
      - Glossary: glossary.md
      - Compatibility: compatibility.md
      - Log events: log-events.md
      - Security policy: security.md
      - Advisories: advisories.md
      - Python API:
          - reference/client.md
          - reference/testing.md
          - reference/embedding.md
          - reference/extension.md
  - Internals:
      - Architecture: architecture.md
      - internals/mvcc.md
      - internals/raft-loop.md
      - internals/failover.md
      - Seats: internals/seats.md
      - internals/simulation.md
      - internals/failpoints.md
      - Internals of libraries: internals/library-internals.md
      - Contributing: contributing.md
      - Formats:
          - internals/wal-format.md
          - internals/bbolt-format.md
          - internals/archive-format.md
