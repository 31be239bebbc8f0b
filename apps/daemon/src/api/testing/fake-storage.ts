// In-memory fakes of the storage pool, image and VM backup services, for API and dashboard tests.

import { type Image, imageKind, toImageDefaults } from '@quorate/core/api/images';
import { type Pool, type PoolVolume, type PoolVolumes, poolKind } from '@quorate/core/api/pools';
import type { VmBackup } from '@quorate/core/api/vm-backups';
import { splitSpace } from '@quorate/core/descriptions/pool-usage';
import { AppError } from '@quorate/core/errors/app-error';
import { parseFullName } from '@quorate/core/resources/names';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import type { ApiServices } from '../../platform/rpc/services';
import { buildResource, createFakeResources } from './fake-resources';
import { fakeVmBackupFiles } from './fake-vm-backup-files';
import { fakeVmBackupPolicies } from './fake-vm-backup-policies';

const REPOSITORY_ID = '3fa85f645717';
const GIB = 1024 ** 3;
const NODES = ['quorate-0', 'quorate-1', 'quorate-2'];

/** Simulates a job that finishes immediately, and resolves to its ID. */
export type FakeJob = (kind: string, payload: Record<string, string>) => Promise<string>;
/** Returns the same job ID for every job. */
export const defaultJob: FakeJob = async () => 'job000000001';

const BUILT_IN = { isBuiltIn: true, createdAt: null, createdBy: null } as const;
const BY_ADA = { createdBy: 'ada' };
const readyOnNodes = (nodes: readonly string[]): Pool['status']['nodes'] =>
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
const requireUnused = ({ metadata: { fullName: name }, status: { vms } }: Pool | Image, confirm?: string): void => {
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
    sizeBytes: 18 * GIB,
    snapshotBytes: 11 * GIB,
  },
  { name: 'by-hand.qcow2', state: 'new', owner: null },
  { name: 'old.raw', state: 'missing', owner: null, format: null, sizeBytes: null, virtualBytes: null },
].map(
  (volume) =>
    ({ node: null, format: 'qcow2', sizeBytes: GIB / 2, virtualBytes: 8 * GIB, base: null, ...volume }) as PoolVolume,
);

const describePoolContent = ({ metadata, spec, status }: Pool): PoolVolumes => {
  const repository = { id: '3fa85f641c2d', project: 'default', node: null, sizeBytes: 42 * GIB };
  const content =
    metadata.name === 'shared' ? { volumes: VOLUMES, repositories: [repository] } : { volumes: [], repositories: [] };
  const space = splitSpace(content, { totalBytes: 200 * GIB, freeBytes: 120 * GIB });
  const nodes = spec.shared ? [null] : status.nodes.map(({ node }) => node);
  return { ...content, usage: nodes.map((node) => ({ node, space })), isComplete: true };
};

/**
 * Creates an in-memory pools service. Creating a pool fails if its path ends with `/away`. `hasSampleData` adds a
 * shared pool.
 */
export const fakePools = (hasSampleData = false, job = defaultJob): ApiServices['pools'] => {
  const describe = (spec: Pool['spec'], status: Partial<Pool['status']> = {}) => {
    const { ceph, nodes = NODES } = spec;
    return {
      spec: {
        ...spec,
        ...(ceph && { ceph: { monitors: ceph.monitors, user: ceph.user } }),
        shared: spec.shared || getPoolCapabilities(spec).isAlwaysShared,
      },
      status: {
        ...(ceph && { cephFsid: '6f1c0a52-7d0e-4b7b-9a55-3c1f0f6f2a10' }),
        supportsLocks: spec.shared && nodes.length > 1 ? true : null,
        nodes: readyOnNodes(nodes),
        vms: [],
        lastScan: null,
        ...status,
      },
    };
  };
  const problem =
    '/mnt/vms does not contain the marker file .quorate-pool of storage pool shared; its file system may not be mounted';
  const unusable = { state: 'unusable', problem, freeBytes: null, totalBytes: null, volumes: null } as const;
  const shared = describe(
    { type: 'dir', path: '/mnt/vms', nodes: NODES, shared: true },
    {
      supportsLocks: false,
      nodes: [...readyOnNodes(NODES.slice(0, 2)), { node: 'quorate-2', ...unusable }],
      vms: ['web1'],
      lastScan: { at: new Date().toISOString(), discovered: 1, missing: 1 },
    },
  );
  const pools = createFakeResources(poolKind, {
    initial: [
      buildResource(poolKind, { name: 'local', ...BUILT_IN }, describe({ type: 'dir', shared: false })),
      ...(hasSampleData ? [buildResource(poolKind, { name: 'shared', ...BY_ADA }, shared)] : []),
    ],
    describe: ({ spec }, current) => {
      if (spec.path?.endsWith('/away'))
        throw new AppError('POOL_UNUSABLE', { message: `${spec.nodes?.[0]}: directory ${spec.path} does not exist` });
      if (current === undefined) return describe(spec);
      const { nodes = current.spec.nodes } = spec;
      const changed = spec.nodes && { nodes: readyOnNodes(spec.nodes) };
      return describe({ ...current.spec, nodes }, { ...current.status, ...changed });
    },
  });
  return {
    ...pools.service,
    volumes: async (name) => describePoolContent(pools.get(name)),
    delete: async (input, mutation) => {
      requireUnused(pools.get(input.name), input.confirm);
      return pools.service.delete(input, mutation);
    },
    scan: async (name) => {
      const pool = pools.get(name);
      const lastScan = { at: new Date().toISOString(), discovered: 0, missing: 0 };
      pools.set(name, { ...pool, status: { ...pool.status, lastScan } });
      return { name, jobId: await job('storage-pool.scan', { pool: name }) };
    },
  };
};

/** Creates an in-memory images service, in which a new image is ready immediately. `hasSampleData` adds two images. */
export const fakeImages = (hasSampleData = false, job = defaultJob): ApiServices['images'] => {
  const describe = (name: string, spec: Image['spec'], status: Partial<Image['status']> = {}) => ({
    spec,
    status: {
      phase: 'ready' as const,
      format: spec.format === 'iso' || spec.format === 'raw' ? spec.format : ('qcow2' as const),
      sizeBytes: Math.round(GIB / 3),
      virtualBytes: 3 * GIB,
      sha256: '5f1c2d3e4a5b6c7d'.repeat(4),
      defaults: toImageDefaults(spec.defaults),
      file: `${name}.image`,
      vms: [],
      jobId: null,
      isPublic: spec.isPublic ?? false,
      ...status,
    },
  });
  const buildImage = (name: string, spec: Image['spec'], status: Partial<Image['status']>): Image =>
    buildResource(imageKind, { name, ...(name === 'tiny' ? BUILT_IN : BY_ADA) }, describe(name, spec, status));
  const tiny = { isPublic: true, format: 'raw', sizeBytes: 2 ** 20, virtualBytes: 2 ** 20, file: null } as const;
  const sampleImages = [
    buildImage('debian-13', { url: 'https://images.example/debian-13.qcow2' }, { vms: ['web1'] }),
    buildImage('installer', { file: 'installer.image' }, { format: 'iso', virtualBytes: null }),
  ];
  const images = createFakeResources(imageKind, {
    initial: [buildImage('tiny', {}, tiny), ...(hasSampleData ? sampleImages : [])],
    describe: ({ name, spec }, current) =>
      describe(name, { ...current?.spec, ...spec }, { ...current?.status, isPublic: spec.isPublic ?? false }),
  });
  const toTask = async (kind: string, name: string) => ({ name, jobId: await job(kind, { name }) });
  return {
    ...images.service,
    create: (input, mutation) =>
      images.service.create(input, mutation).then(() => toTask('image.import', input.metadata.name)),
    copy: async ({ name }) => toTask('image.copy', images.get(name).metadata.fullName),
    delete: async (input, mutation) => {
      requireUnused(images.get(input.name), input.confirm);
      await images.service.delete(input, mutation);
      return toTask('image.delete', input.name);
    },
  };
};

/**
 * Creates an in-memory VM backups service, in which backups and verifications finish immediately. `hasSampleData` adds
 * backups in several states.
 */
export const fakeVmBackups = (hasSampleData = false, job = defaultJob): ApiServices['vmBackups'] => {
  const backups = new Map<string, VmBackup>();
  const deletedBackups = new Map<string, VmBackup>();
  const verification = (passed: boolean, message: string) => ({
    at: new Date().toISOString(),
    outcome: passed ? ('passed' as const) : ('failed' as const),
    message,
    consoleText: passed ? 'web1 login: ' : '',
  });
  const passedVerification = () =>
    verification(
      true,
      'the new data passed the integrity checks (9.4 MiB read); the test VM booted and showed a login prompt on the serial console',
    );
  const addBackup = (vm: string, overrides: Partial<VmBackup> = {}): string => {
    const id = `backup${String(backups.size + deletedBackups.size).padStart(6, '0')}`;
    const disks = [{ virtualBytes: 8 * GIB }];
    const defaults = {
      takenAt: new Date().toISOString(),
      takenBy: 'ada',
      wasRunning: true,
      wasFrozen: false,
      policy: null,
      copyOf: null,
      retainedUntil: null,
      damage: null,
      repository: REPOSITORY_ID,
      snapshotId: '5f1c2d3e4a5b6c7d'.repeat(4),
      isIncremental: false,
      readBytes: GIB,
      sizeBytes: GIB / 2,
      cpus: 1,
      memoryBytes: GIB / 4,
      labels: { app: 'web' },
      networks: ['default'],
      disks,
    };
    backups.set(id, {
      id,
      project: parseFullName(vm).project,
      vmId: `id-of-${vm}`,
      vm,
      isOrphaned: false,
      ...defaults,
      place: { kind: 'node', node: 'quorate-1', pool: 'local' },
      verification: passedVerification(),
      ...overrides,
    });
    return id;
  };
  if (hasSampleData) {
    addBackup('gone', {
      isOrphaned: true,
      place: { kind: 'object-store' },
      policy: 'nightly',
      verification: { ...verification(false, 'the test VM showed no activity'), outcome: 'inconclusive' },
    });
    addBackup('web1', { verification: verification(false, 'disk 0 does not match its SHA-256 checksum') });
    addBackup('web1');
  }
  return {
    findProject: async (id) => (backups.get(id) ?? deletedBackups.get(id))?.project ?? null,
    list: async ({ vm, deleted }) => ({
      backups: [...(deleted ? deletedBackups : backups).values()]
        .filter((backup) => backup.vm === (vm ?? backup.vm))
        .toReversed(),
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
      const recoverableUntil = new Date(Date.now() + 7 * 86_400_000).toISOString();
      deletedBackups.set(id, { ...find(backups, id), recoverableUntil });
      backups.delete(id);
      return { id, jobId: await job('vm.backup-delete', { id }) };
    },
    undelete: async (id) => {
      const { recoverableUntil: _, ...backup } = find(deletedBackups, id);
      deletedBackups.delete(id);
      backups.set(id, backup);
      return backup;
    },
    purge: async (id) => {
      const { repository } = find(deletedBackups, id);
      deletedBackups.delete(id);
      return { id, repository };
    },
  };
};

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
    changePassword: async (id) => ({ id, jobId: await job('vm.backup-change-password', { id }) }),
    exportPassword: async (id) => ({ id, url: repository.url, password: '0123456789abcdef'.repeat(4) }),
  };
};

/** Creates the storage services without sample data. */
export const fakeStorage = () => ({
  images: fakeImages(),
  pools: fakePools(),
  vmBackups: fakeVmBackups(),
  vmBackupFiles: fakeVmBackupFiles(),
  vmBackupPolicies: fakeVmBackupPolicies(),
  vmBackupRepositories: fakeBackupRepositories(),
});
