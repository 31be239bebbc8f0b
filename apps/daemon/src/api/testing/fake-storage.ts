// In-memory fakes of the storage pool, image and VM backup services, for API and dashboard tests.

import type { Image } from '@quorate/core/api/images';
import type { Pool, PoolVolume } from '@quorate/core/api/pools';
import type { VmBackup } from '@quorate/core/api/vm-backups';
import { getPoolCapabilities } from '@quorate/core/compute/pool-types';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiServices } from '../../platform/rpc/services';

const REPOSITORY_ID = '3fa85f645717';
const GIB = 1024 ** 3;
const NODES = ['quorate-0', 'quorate-1', 'quorate-2'];

/** Simulates a job that finishes immediately, and resolves to its ID. */
export type FakeJob = (kind: string, payload: Record<string, string>) => Promise<string>;
/** Returns the same job ID for every job. */
export const defaultJob: FakeJob = async () => 'job000000001';

const creationFields = () => ({ createdAt: new Date().toISOString(), createdBy: 'ada' });
const readyOnNodes = (nodes: readonly string[]): Pool['nodes'] =>
  nodes.map((node) => ({
    node,
    state: 'ready',
    problem: null,
    freeBytes: 120 * GIB,
    totalBytes: 200 * GIB,
    volumes: 3,
  }));

const find = <T>(items: ReadonlyMap<string, T>, name: string): T => {
  const found = items.get(name);
  if (found === undefined) throw new AppError('NOT_FOUND', { message: `${name} does not exist` });
  return found;
};
const requireNew = (items: ReadonlyMap<string, unknown>, name: string): void => {
  if (items.has(name)) throw new AppError('CONFLICT', { message: `${name} already exists` });
};
const requireUnused = ({ name, vms }: Pool | Image, confirm: string | undefined): void => {
  if (vms.length > 0) throw new AppError('IN_USE', { message: `${name} is used by ${vms.join(', ')}` });
  if (confirm !== name)
    throw new AppError('CONFIRMATION_REQUIRED', { message: `deleting ${name} requires its name as confirmation` });
};

const VOLUMES: PoolVolume[] = [
  { name: 'image-debian-13@5f1c2d3e4a5b6c7d.qcow2', state: 'present', owner: { kind: 'image', name: 'debian-13' } },
  {
    name: 'web1-0c1d2e3f-disk0.qcow2',
    state: 'present',
    owner: { kind: 'vm', name: 'web1' },
    base: 'image-debian-13@5f1c2d3e4a5b6c7d.qcow2',
  },
  { name: 'by-hand.qcow2', state: 'appeared', owner: null },
  { name: 'old.raw', state: 'missing', owner: null, format: null, sizeBytes: null, virtualBytes: null },
].map(
  (volume) =>
    ({ node: null, format: 'qcow2', sizeBytes: GIB / 2, virtualBytes: 8 * GIB, base: null, ...volume }) as PoolVolume,
);

/**
 * Creates an in-memory pools service. Creating a pool fails if its path ends with `/away`. `hasSampleData` adds a
 * shared pool.
 */
export const fakePools = (hasSampleData = false, job = defaultJob): ApiServices['pools'] => {
  const defaults = {
    labels: {},
    description: '',
    type: 'dir',
    isShared: false,
    supportsLocks: null,
    nodes: readyOnNodes(NODES),
    vms: [],
    lastScan: null,
  } satisfies Partial<Pool>;
  const pools = new Map<string, Pool>([
    ['local', { ...defaults, name: 'local', path: null, createdAt: null, createdBy: null }],
  ]);
  if (hasSampleData) {
    const problem =
      '/mnt/vms does not contain the marker file .quorate-pool of storage pool shared; its file system may not be mounted';
    const unusableNode = {
      node: 'quorate-2',
      state: 'unusable',
      problem,
      freeBytes: null,
      totalBytes: null,
      volumes: null,
    } as const;
    const lastScan = { at: new Date().toISOString(), appeared: 1, missing: 1 };
    const shared = { name: 'shared', path: '/mnt/vms', isShared: true, supportsLocks: false, vms: ['web1'], lastScan };
    pools.set('shared', {
      ...defaults,
      ...creationFields(),
      ...shared,
      nodes: [...readyOnNodes(NODES.slice(0, 2)), unusableNode],
    });
  }
  const save = (pool: Pool): Pool => find(pools.set(pool.name, pool), pool.name);
  return {
    list: async () => ({ pools: [...pools.values()] }),
    get: async (name) => ({ pool: find(pools, name), volumes: name === 'shared' ? VOLUMES : [], isComplete: true }),
    create: async ({ name, type, path, nodes, shared, ceph }) => {
      requireNew(pools, name);
      if (path.endsWith('/away'))
        throw new AppError('POOL_UNUSABLE', { message: `${nodes[0]}: directory ${path} does not exist` });
      return save({
        ...defaults,
        ...creationFields(),
        name,
        path,
        nodes: readyOnNodes(nodes),
        type,
        ...(ceph && {
          ceph: { fsid: '6f1c0a52-7d0e-4b7b-9a55-3c1f0f6f2a10', monitors: ceph.monitors, user: ceph.user },
        }),
        isShared: shared || getPoolCapabilities({ type }).isAlwaysShared,
        supportsLocks: shared && nodes.length > 1 ? true : null,
      });
    },
    edit: async ({ name, nodes }) => save({ ...find(pools, name), ...(nodes && { nodes: readyOnNodes(nodes) }) }),
    remove: async ({ name, confirm }) => {
      requireUnused(find(pools, name), confirm);
      pools.delete(name);
      return { name };
    },
    scan: async (name) => {
      save({ ...find(pools, name), lastScan: { at: new Date().toISOString(), appeared: 0, missing: 0 } });
      return { name, jobId: await job('storage-pool.scan', { pool: name }) };
    },
  };
};

/** Creates an in-memory images service, in which a new image is ready immediately. `hasSampleData` adds two images. */
export const fakeImages = (hasSampleData = false, job = defaultJob): ApiServices['images'] => {
  const buildImage = (name: string, overrides: Partial<Image> = {}): Image => ({
    ...{
      name,
      labels: {},
      description: '',
      phase: 'ready',
      format: 'qcow2',
      sizeBytes: Math.round(GIB / 3),
      virtualBytes: 3 * GIB,
      sha256: '5f1c2d3e4a5b6c7d'.repeat(4),
    },
    isPublic: false,
    defaults: {},
    ...{ file: `${name}.image`, url: null, vms: [], jobId: null, ...creationFields(), ...overrides },
  });
  const tiny = buildImage('tiny', {
    isPublic: true,
    format: 'raw',
    sizeBytes: 2 ** 20,
    virtualBytes: 2 ** 20,
    file: null,
    createdAt: null,
    createdBy: null,
  });
  const sampleImages = [
    buildImage('debian-13', { url: 'https://images.example/debian-13.qcow2', vms: ['web1'] }),
    buildImage('installer', { format: 'iso', virtualBytes: null }),
  ];
  const images = new Map([tiny, ...(hasSampleData ? sampleImages : [])].map((image) => [image.name, image]));
  return {
    list: async () => ({ images: [...images.values()] }),
    get: async (name) => find(images, name),
    update: async ({ name, isPublic }) => Object.assign(find(images, name), { isPublic }),
    add: async ({ name, url = null, format = 'qcow2' }) => {
      requireNew(images, name);
      images.set(name, buildImage(name, { url, format: format === 'iso' || format === 'raw' ? format : 'qcow2' }));
      return { name, jobId: await job('image.import', { name }) };
    },
    copy: async ({ name }) => ({ name: find(images, name).name, jobId: await job('image.copy', { name }) }),
    remove: async ({ name, confirm }) => {
      requireUnused(find(images, name), confirm);
      images.delete(name);
      return { name, jobId: await job('image.delete', { name }) };
    },
  };
};

/**
 * Creates an in-memory VM backups service, in which backups and verifications finish immediately. `hasSampleData` adds
 * backups in several states.
 */
export const fakeVmBackups = (hasSampleData = false, job = defaultJob): ApiServices['vmBackups'] => {
  const backups = new Map<string, VmBackup>();
  const verification = (passed: boolean, message: string) => ({
    at: new Date().toISOString(),
    outcome: passed ? ('passed' as const) : ('failed' as const),
    message,
    consoleText: passed ? 'web1 login: ' : '',
  });
  const passedVerification = () =>
    verification(
      true,
      'the disks passed the checksum and integrity checks; the test VM booted and showed a login prompt on the serial console',
    );
  const addBackup = (vm: string, overrides: Partial<VmBackup> = {}): string => {
    const id = `backup${String(backups.size).padStart(6, '0')}`;
    const disks = [{ virtualBytes: 8 * GIB }];
    const defaults = {
      takenAt: new Date().toISOString(),
      takenBy: 'ada',
      wasRunning: true,
      wasFrozen: false,
      policy: null,
      copyOf: null,
      retainedUntil: null,
      repository: REPOSITORY_ID,
      snapshotId: '5f1c2d3e4a5b6c7d'.repeat(4),
      isIncremental: false,
      readBytes: GIB,
      sizeBytes: GIB / 2,
      cpus: 1,
      memoryBytes: GIB / 4,
      disks,
    };
    backups.set(id, {
      id,
      vm,
      ...defaults,
      place: { kind: 'node', node: 'quorate-1', pool: 'local' },
      verification: passedVerification(),
      ...overrides,
    });
    return id;
  };
  if (hasSampleData) {
    addBackup('gone', {
      place: { kind: 'object-store' },
      policy: 'nightly',
      verification: { ...verification(false, 'the test VM showed no activity'), outcome: 'inconclusive' },
    });
    addBackup('web1', { verification: verification(false, 'disk 0 does not match its SHA-256 checksum') });
    addBackup('web1');
  }
  return {
    findVmName: async (id) => backups.get(id)?.vm ?? null,
    list: async ({ vm }) => ({
      backups: [...backups.values()].filter((backup) => backup.vm === (vm ?? backup.vm)).toReversed(),
    }),
    get: async (id) => find(backups, id),
    create: async ({ vm, verify }) => ({
      id: addBackup(vm, verify ? {} : { verification: null }),
      jobId: await job('vm.backup', { vm }),
    }),
    verify: async (id) => {
      backups.set(id, { ...find(backups, id), verification: passedVerification() });
      return { id, jobId: await job('vm.backup-verify', { id }) };
    },
    copy: async ({ id }) => ({
      id: addBackup(find(backups, id).vm, { copyOf: id, verification: null }),
      jobId: await job('vm.backup-copy', { id }),
    }),
    scan: async () => ({ jobId: await job('vm.backup-scan', {}) }),
    remove: async ({ id, confirm }) => {
      if (confirm !== find(backups, id).vm)
        throw new AppError('CONFIRMATION_REQUIRED', {
          message: 'deleting a VM backup requires the name of the VM as confirmation',
        });
      backups.delete(id);
      return { id, jobId: await job('vm.backup-delete', { id }) };
    },
  };
};

/** Creates a fake service for backup repositories. */
export const fakeBackupRepositories = (
  hasSampleData = false,
  job = defaultJob,
): ApiServices['vmBackupRepositories'] => {
  const repository = {
    id: REPOSITORY_ID,
    project: 'default',
    place: { kind: 'node', node: 'quorate-1', pool: 'local' },
    url: 'restic/default.example',
    isReadOnly: false,
    createdAt: new Date().toISOString(),
    backupCount: 2,
    sizeBytes: GIB,
    prunedAt: null,
    lastCheck: null,
  } as const;
  return {
    list: async () => ({ repositories: hasSampleData ? [repository] : [] }),
    check: async ({ id }) => ({ id, jobId: await job('vm.backup-check', { id }) }),
    prune: async (id) => ({ id, jobId: await job('vm.backup-prune', { id }) }),
    exportPassword: async (id) => ({ id, url: repository.url, password: '0123456789abcdef'.repeat(4) }),
  };
};

/** Creates the three storage services without sample data. */
export const fakeStorage = () => ({
  images: fakeImages(),
  pools: fakePools(),
  vmBackups: fakeVmBackups(),
  vmBackupRepositories: fakeBackupRepositories(),
});
