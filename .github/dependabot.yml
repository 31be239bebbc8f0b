# Node.js and etcd are pinned with checksums in scripts/lib/node-release.mjs and etcd-release.mjs. Update them by hand.
version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    # A compromised release is usually withdrawn within days. Security updates are not delayed.
    cooldown:
      default-days: 7
    versioning-strategy: increase
    commit-message:
      prefix: deps
    groups:
      # The packages in each of these three groups must have matching versions.
      trpc:
        patterns: ["@trpc/*"]
      vitest:
        patterns: [vitest, "@vitest/*"]
      react:
        patterns: [react, react-dom, "@types/react", "@types/react-dom"]
      minor-and-patch:
        update-types: [minor, patch]
    ignore:
      # The types stay at the oldest supported Node.js version, so the compiler rejects newer APIs.
      - dependency-name: "@types/node"
        update-types: ["version-update:semver-major"]

  - package-ecosystem: gomod
    directory: /integrations/terraform-provider-quorate
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    commit-message:
      prefix: deps
    groups:
      provider:
        patterns: ["*"]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    commit-message:
      prefix: ci
