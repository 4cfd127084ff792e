# The manual as a site: "make docs" builds it. tools/manual/hooks.py adds the documents of this folder.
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
  - pymdownx.highlight: {pygments_lang_class: true}
  - pymdownx.superfences
  - sane_lists # a list that continues after a paragraph keeps its numbers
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

# Pages appear under their own titles, in the groups of README's table.
nav:
  - Start:
      - Overview: index.md
      - Quick start: quick-start.md
      - installing.md
      - Tutorials:
          - tutorial.md
          - adding-an-extension.md
          - testing.md
      - Changelog: changelog.md
  - Guides:
      - Run:
          - cluster.md
          - operating.md
          - securing.md
          - sizing.md
          - limits.md
          - maintenance.md
          - upgrading.md
          - proxies.md
          - grpcio.md
      - Observe:
          - monitoring.md
          - log-events.md
          - console.md
          - tenants.md
      - Repair:
          - troubleshooting.md
          - recovery.md
          - failures.md
      - Back up and move:
          - archive.md
          - archive-buckets.md
          - export.md
          - migrating.md
          - levels.md
      - Program:
          - client.md
          - queues.md
          - long-commands.md
          - embedding.md
          - extensions.md
          - schemas.md
          - webhooks.md
          - torchrun.md
      - Evaluate:
          - benchmark.md
          - compatibility.md
  - Reference:
      - reference/settings.md
      - reference/commands.md
      - reference/metrics.md
      - reference/log-events.md
      - reference/limits.md
      - glossary.md
      - Run:
          - reference/configuration.md
          - reference/members.md
          - reference/deployments.md
          - reference/security.md
          - reference/maintenance.md
          - reference/upgrading.md
      - Observe and repair:
          - reference/monitoring.md
          - reference/console.md
          - reference/tenants.md
          - reference/failures.md
          - reference/recovery.md
      - Back up and move:
          - reference/archive.md
          - reference/export.md
          - reference/migrating.md
      - Program:
          - reference/client.md
          - reference/testing.md
          - reference/embedding.md
          - reference/extension.md
          - reference/long-commands.md
          - reference/schemas.md
          - reference/webhooks.md
      - Evaluate:
          - reference/benchmark.md
          - reference/maturity.md
          - security.md
  - Internals:
      - Architecture: architecture.md
      - internals/source-map.md
      - internals/vocabulary.md
      - Contributing: contributing.md
      - A member:
          - internals/actors.md
          - internals/requests.md
          - internals/overload.md
          - internals/mvcc.md
          - internals/resources.md
          - internals/disks.md
          - internals/http2.md
          - internals/grpcio.md
      - A cluster:
          - internals/raft-loop.md
          - internals/raft-deviations.md
          - internals/failover.md
          - internals/seats.md
          - internals/recovery.md
      - Around the cluster:
          - internals/client.md
          - internals/proxies.md
          - internals/archives.md
      - Formats:
          - internals/wal-format.md
          - internals/bbolt-format.md
          - internals/archive-format.md
      - Tests and dependencies:
          - internals/simulation.md
          - internals/failpoints.md
          - internals/deployments.md
          - internals/advisories.md
          - internals/dependencies.md
          - Internals of libraries: internals/library-internals.md
