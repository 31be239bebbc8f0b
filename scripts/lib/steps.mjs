// The steps of `npm test`, in the order they run.

/** The static checks, as tasks of turbo.json. */
export const checks = ['typecheck:node', 'typecheck', 'lint', 'lint:imports', 'lint:unused', 'lint:terminology'];

/**
 * Test projects of vitest.config.ts, the quick ones first.
 *
 * - `repeats`: failed files are run once more (see `runVitestProject`). Projects that run whole clusters never set it,
 *   because a retry would hide a race that breaks a guarantee only now and then.
 * - `isLong`: only `npm run test:all` runs the project.
 * - `files`: the default file filters.
 * - `etcd`: runs `project` with that minor version of etcd, unless setup chose the same version.
 */
export const projects = [
  { name: 'unit', needs: {} },
  { name: 'int', needs: { etcd: true, build: true, qemu: true }, repeats: true },
  { name: 'pages', needs: { build: true, chromium: true }, repeats: true },
  { name: 'story', needs: { etcd: true, build: true, qemu: true } },
  ...['3.5', '3.6', '3.7'].map((etcd) => ({
    name: `etcd-${etcd}`,
    project: 'versions',
    etcd,
    needs: { etcd: true, etcdVersions: true, build: true },
    isLong: true,
  })),
  {
    name: 'qemu-10',
    project: 'int',
    files: ['apps/agent/', 'packages/qemu/', 'main/migration', 'main/vm-', 'apps/cli/src/vm-', 'apps/cli/src/image-'],
    needs: { etcd: true, build: true, qemu: true, qemu10: true },
    isLong: true,
  },
  {
    name: 'qemu-10-guests',
    project: 'drills',
    files: ['drills/real-guests', 'drills/vm-nics'],
    needs: { etcd: true, build: true, qemu: true, qemu10: true, debianGuest: true },
    isLong: true,
  },
  {
    name: 'restic-versions',
    project: 'int',
    files: ['packages/restic/'],
    needs: { restic: true, resticVersions: true },
    isLong: true,
  },
  {
    name: 'drills',
    needs: {
      etcd: true,
      etcdVersions: true,
      build: true,
      chromium: true,
      qemu: true,
      debianGuest: true,
      ceph: true,
      openTofu: true,
    },
    isLong: true,
  },
  { name: 'exclusive-drills', needs: { etcd: true, build: true, qemu: true }, isLong: true },
];
