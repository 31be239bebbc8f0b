// The dependencies and paths that the product's specification fixes. `scripts/checks/fixed-stack.mjs` enforces them.

const dependencies = [
  '@playwright/test',
  '@tanstack/react-query',
  '@trpc/client',
  '@trpc/server',
  'next',
  'node-forge',
  'react',
  'typescript',
  'yaml',
  'zod',
];
const paths = ['package.json', 'apps/web', 'apps/daemon', 'packages/core', 'e2e', 'docker-compose.yml', 'turbo.json'];

/**
 * Returns one sentence for each fixed dependency or path that is missing. knip reports a dependency that is not used.
 *
 * @param {{ dependencies?: object, devDependencies?: object }[]} manifests The content of every package.json.
 * @param {(path: string) => boolean} exists Tests a path that is relative to the repository.
 */
export function findMissing(manifests, exists) {
  const declared = manifests.flatMap((manifest) =>
    Object.keys({ ...manifest.dependencies, ...manifest.devDependencies }),
  );
  return [
    ...dependencies
      .filter((name) => !declared.includes(name))
      .map((name) => `${name} is a fixed dependency, but no package.json declares it.`),
    ...paths.filter((path) => !exists(path)).map((path) => `${path} is a fixed path, but it does not exist.`),
  ];
}
