// Declares which workspaces and layers may import each other. ARCHITECTURE.md explains the design, and
// import-rules.mjs enforces it.

/**
 * The workspaces by directory. `imports` lists the workspaces that source files may import. `layers` lists the folders
 * below `src`, lowest first: a file may import its own layer and the layers before it.
 */
const WORKSPACES = {
  'packages/core': { imports: [] },
  'packages/client': { imports: ['core'] },
  'packages/kit': { imports: ['core'] },
  'packages/etcd': { imports: ['core', 'kit'] },
  'packages/pki': { imports: ['core', 'kit'] },
  'packages/qemu': { imports: ['core', 'kit'] },
  'packages/host': { imports: ['core', 'kit'] },
  'packages/restic': { imports: ['core', 'kit'] },
  'packages/network': { imports: ['core', 'kit', 'host', 'qemu'] },
  'apps/agent': { imports: ['core', 'kit', 'pki', 'qemu', 'host', 'restic', 'network'] },
  'apps/daemon': {
    imports: ['core', 'client', 'kit', 'etcd', 'pki', 'qemu', 'host', 'restic', 'network', 'agent'],
    layers: [
      'config',
      'platform',
      'modules/access',
      'modules/jobs',
      'modules/settings',
      'modules/certificates',
      'modules/cluster',
      'modules/data',
      'modules/cluster-backups',
      'modules/cluster-restore',
      'modules/resources',
      'modules/nodes',
      'modules/storage',
      'modules/projects',
      'modules/networks',
      'modules/vm-backups',
      'modules/vms',
      'modules/monitoring',
      'modules/hosts',
      'modules/site-recovery',
      'modules/manifests',
      'modules/tasks',
      'api',
      'main',
      'cli',
    ],
  },
  'apps/cli': { imports: ['core', 'client', 'kit', 'pki'] },
  'apps/web': { imports: ['core', 'client'], layers: ['lib', 'ui', 'components', 'features', 'app'] },
  e2e: { imports: ['core', 'client', 'kit', 'host', 'qemu', 'network', 'restic'] },
  // All of the simulator is test code, which may import its development dependencies.
  sim: { imports: [] },
};

/** The source directories of all workspaces, relative to the repository. */
export const sourceDirs = Object.keys(WORKSPACES).map((directory) => `${directory}/src`);

const workspaceName = (directory) => directory.split('/').at(-1);

/**
 * @param {string} name A workspace's name without the scope, such as `kit`.
 * @returns {string | undefined} The workspace's source directory, relative to the repository.
 */
export function findSourceDir(name) {
  const directory = Object.keys(WORKSPACES).find((candidate) => workspaceName(candidate) === name);
  return directory === undefined ? undefined : `${directory}/src`;
}

/**
 * @typedef {object} Location
 * @property {string} workspace The workspace's name without the scope.
 * @property {string[]} allowedWorkspaces The workspaces that its source files may import.
 * @property {string} inside The file's path below `src`.
 * @property {string | undefined} layer The file's layer, if the workspace has layers and the file is in one.
 * @property {number} rank The layer's position. It is 0 in a workspace without layers, and -1 outside all layers.
 * @property {boolean} isTest True for tests and their fixtures.
 */

/**
 * Locates a source file in the architecture.
 *
 * @param {string} path The file's path, relative to the repository.
 * @returns {Location | undefined} Undefined for a file outside the source directories.
 */
export function locate(path) {
  const directory = Object.keys(WORKSPACES).find((candidate) => path.startsWith(`${candidate}/src/`));
  if (directory === undefined) return undefined;
  const { imports, layers } = WORKSPACES[directory];
  const inside = path.slice(`${directory}/src/`.length);
  const rank = layers?.findIndex((layer) => inside.startsWith(`${layer}/`)) ?? 0;
  const isTest = /\.test\.tsx?$|\.e2e\.ts$|\/testing\/|^sim\//.test(path);
  return {
    workspace: workspaceName(directory),
    allowedWorkspaces: imports,
    inside,
    layer: layers?.[rank],
    rank,
    isTest,
  };
}

/** Returns true for generated code, which the import rules do not apply to. */
export function isGenerated(path) {
  return path.includes('/gen/') || path.endsWith('_pb.ts');
}
