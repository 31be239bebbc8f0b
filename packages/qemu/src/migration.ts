/**
 * The QMP commands for the source and the target of a live migration. In a direct migration, QEMU runs TLS over TCP
 * sockets that the agent has passed to it. In a relayed migration, QEMU uses Unix sockets in its own directory.
 */

import { AppError } from '@quorate/core/errors/app-error';
import type { TransferState } from '@quorate/core/nodes/transfer-progress';
import { mustPauseToMigrate } from '@quorate/core/vms/guest-memory';
import * as z from 'zod';
import { diskNode } from './arguments';
import { queryBlockNodes } from './backup/bitmaps';
import { finishJob, toDiskError } from './disks';
import { countMigratedBits, createStallResolver } from './migration-bitmaps';
import { MIGRATION_TLS_ID } from './migration-tls';
import type { Qmp } from './qmp';

/** The only directory in which QEMU can create a socket after it has changed its user. It contains the NBD socket. */
export const EXPORT_DIR = 'export';
export const EXPORT_SOCKET = `${EXPORT_DIR}/nbd.sock`;
/**
 * Returns the socket on which the agent accepts a disk's data from the source QEMU, or the memory if `disk` is null.
 */
export const outgoingSocketName = (disk: number | null): string => `out-${disk ?? 'memory'}.sock`;
/** Returns QEMU's name for the passed connection of a disk, or of the memory if `disk` is null. */
export const passedSocketName = (disk: number | null): string => `migration-${disk ?? 'memory'}`;
/** QEMU's name for the passed socket on which the target accepts the disks. */
export const LISTENER_NAME = 'migration-listener';

/** Replaces QEMU's default limit of 128 MiB/s. */
const UNLIMITED_BYTES_PER_SECOND = 2 ** 37;
const MIRROR_PREFIX = 'mirror';
const POLL_INTERVAL_MS = 500;
/** The longest pause for which QEMU plans. This is QEMU's default. */
const DOWNTIME_MS = 300;
const MirrorsSchema = z.array(
  z.object({ device: z.string(), status: z.string(), offset: z.number(), len: z.number(), speed: z.number() }),
);
const MigrationSchema = z.object({
  status: z.string().default('none'),
  'error-desc': z.string().optional(),
  ram: z
    .object({
      remaining: z.number(),
      total: z.number(),
      mbps: z.number(),
      'dirty-pages-rate': z.number(),
      'page-size': z.number(),
      'dirty-sync-count': z.number(),
    })
    .optional(),
});
type MemoryProgress = NonNullable<z.infer<typeof MigrationSchema>['ram']>;
const NodesSchema = z.array(z.object({ 'node-name': z.string() }));
const VersionSchema = z.object({ qemu: z.object({ major: z.number(), minor: z.number(), micro: z.number() }) });
const StatusSchema = z.object({ status: z.string() });
const YankInstancesSchema = z.array(z.object({ type: z.string(), 'node-name': z.string().optional() }));
const KvmSchema = z.object({ enabled: z.boolean() });
/** Five announcements within about a second. These are the defaults of QEMU's migration parameters `announce-*`. */
const ANNOUNCEMENTS = { rounds: 5, initial: 50, step: 100, max: 550 };
const FINAL_STATUSES = ['none', 'completed', 'failed', 'cancelled'];

type MigrationOptions = {
  readonly disks: readonly number[];
  readonly signal: AbortSignal;
  /** True if the sockets and the key were passed to this monitor. */
  readonly isDirect: boolean;
  /** The bandwidth limit, or 0 for no limit. */
  readonly bytesPerSecond: number;
  readonly onProgress: (state: TransferState) => void;
};

const setCapabilities = (qmp: Qmp, states: Readonly<Record<string, boolean>>) =>
  qmp.run('migrate-set-capabilities', {
    capabilities: Object.entries(states).map(([capability, state]) => ({ capability, state })),
  });
const queryMigration = async (qmp: Qmp, signal: AbortSignal) =>
  MigrationSchema.parse(await qmp.run('query-migrate', {}, { signal, timeoutMs: null }));
const queryMirrors = async (qmp: Qmp) =>
  MirrorsSchema.parse(await qmp.run('query-block-jobs')).filter(({ device }) => device.startsWith(MIRROR_PREFIX));

/**
 * Returns true if the guest must be paused before its memory is sent. This queries the running process, because the
 * installed QEMU can be newer.
 */
export const mustPauseGuest = async (qmp: Qmp, memoryBytes: number): Promise<boolean> => {
  const { major, minor, micro } = VersionSchema.parse(await qmp.run('query-version')).qemu;
  const { enabled } = KvmSchema.parse(await qmp.run('query-kvm'));
  return mustPauseToMigrate({ accel: enabled ? 'kvm' : 'tcg', version: `${major}.${minor}.${micro}` }, memoryBytes);
};

/**
 * Announces the guest's MAC addresses, so that switches learn where the VM is. Call this after `cont`: QEMU queues the
 * frames of a paused guest and sends them all at once, so that one moment of packet loss drops all of them.
 */
export const announceGuest = async (qmp: Qmp): Promise<void> => void (await qmp.run('announce-self', ANNOUNCEMENTS));

/** Resumes the guest and announces it, because this can be the first time that the guest runs on this node. */
export const resumeGuest = async (qmp: Qmp, signal?: AbortSignal): Promise<void> => {
  await qmp.run('cont', {}, { signal });
  // `cont` has no effect on a guest that has suspended itself.
  const { status } = StatusSchema.parse(await qmp.run('query-status', {}, { signal }));
  if (status === 'suspended') await qmp.run('system_wakeup', {}, { signal });
  await announceGuest(qmp);
};

/** Prepares the target QEMU for a migration, and exports the given disks over NBD. */
export const prepareIncomingMigration = async (
  qmp: Qmp,
  { disks, isDirect }: Pick<MigrationOptions, 'disks' | 'isDirect'>,
): Promise<void> => {
  // Otherwise, the target would lock shared disks as soon as it has the memory, and the source could not resume.
  await setCapabilities(qmp, { 'late-block-activate': true });
  const server = isDirect
    ? { addr: { type: 'fd', data: { str: LISTENER_NAME } }, 'tls-creds': MIGRATION_TLS_ID }
    : { addr: { type: 'unix', data: { path: EXPORT_SOCKET } } };
  if (disks.length > 0) await qmp.run('nbd-server-start', server);
  for (const node of disks.map(diskNode))
    await qmp.run('block-export-add', { type: 'nbd', id: node, 'node-name': node, writable: true });
  if (!isDirect) return;
  await qmp.run('migrate-set-parameters', { 'tls-creds': MIGRATION_TLS_ID });
  await qmp.run('migrate-incoming', { uri: `fd:${passedSocketName(null)}` });
};

/** Waits on the target until the migration is complete. If the migration fails, the target QEMU exits. */
export const receiveGuest = async (
  qmp: Qmp,
  { disks, signal }: Pick<MigrationOptions, 'disks' | 'signal'>,
): Promise<void> => {
  await qmp.until(async () => (await queryMigration(qmp, signal)).status === 'completed' || null, {
    signal,
    everyMs: 5,
  });
  if (disks.length > 0) await qmp.run('nbd-server-stop');
};

/**
 * Mirrors the source's disks, without their backing files, and resolves when the mirrors are in sync with the guest's
 * writes.
 */
export const mirrorDisks = async (qmp: Qmp, options: MigrationOptions): Promise<void> => {
  const { disks, isDirect, bytesPerSecond, signal, onProgress } = options;
  const startedAtMs = performance.now();
  for (const disk of disks) {
    const name = MIRROR_PREFIX + disk;
    const connection = isDirect
      ? { server: { type: 'fd', str: passedSocketName(disk) }, 'tls-creds': MIGRATION_TLS_ID }
      : { server: { type: 'unix', path: outgoingSocketName(disk) } };
    await qmp.run(
      'blockdev-add',
      {
        'node-name': name,
        driver: 'nbd',
        ...connection,
        export: diskNode(disk),
      },
      { signal },
    );
    await qmp.run(
      'blockdev-mirror',
      {
        'job-id': name,
        device: diskNode(disk),
        target: name,
        sync: 'top',
        'auto-dismiss': false,
        // Otherwise, the mirror would never catch up with a guest that writes faster than the network.
        'copy-mode': 'write-blocking',
        speed: Math.ceil(bytesPerSecond / disks.length),
      },
      { signal },
    );
  }
  const pollMirrors = async (): Promise<true | null> => {
    const mirrors = await queryMirrors(qmp);
    const concluded = mirrors.find(({ status }) => status === 'concluded');
    if (concluded !== undefined) throw copyFailure(await finishJob(qmp, concluded.device));
    const sum = (key: 'offset' | 'len'): number => mirrors.reduce((bytes, mirror) => bytes + mirror[key], 0);
    onProgress({
      totalBytes: sum('len'),
      remainingBytes: sum('len') - sum('offset'),
      bytesPerSecond: (1_000 * sum('offset')) / (performance.now() - startedAtMs),
    });
    // The disks that are still being copied share the bandwidth.
    const copying = mirrors.filter(({ status }) => status !== 'ready');
    const share = Math.ceil(bytesPerSecond / copying.length);
    for (const { device, speed } of copying)
      if (speed !== share) await qmp.run('block-job-set-speed', { device, speed: share }, { signal });
    return copying.length === 0 || null;
  };
  await qmp.until(pollMirrors, { signal, everyMs: POLL_INTERVAL_MS });
};

const copyFailure = (reason: string | null): AppError =>
  toDiskError(`failed to copy a disk: ${reason ?? 'the copy stopped before it was complete'}`);

type OutgoingOptions = Pick<MigrationOptions, 'bytesPerSecond' | 'isDirect' | 'signal'> & {
  readonly downtimeMs: number;
  /** Sends the dirty bitmaps too. They are valid only for a process that continues on disks with the same content. */
  readonly hasBitmaps: boolean;
};

/**
 * Starts to send the memory. QEMU then pauses the guest and waits in the status `pre-switchover`. Every setting is
 * given, because a process keeps those of its previous migration or snapshot.
 */
export const startOutgoingMigration = async (qmp: Qmp, options: OutgoingOptions): Promise<void> => {
  const { isDirect, bytesPerSecond, downtimeMs, hasBitmaps, signal } = options;
  // Auto-converge throttles a guest that dirties memory faster than it can be sent.
  await setCapabilities(qmp, {
    events: true,
    'auto-converge': true,
    'pause-before-switchover': true,
    'dirty-bitmaps': hasBitmaps,
  });
  await qmp.run('migrate-set-parameters', {
    'max-bandwidth': bytesPerSecond || UNLIMITED_BYTES_PER_SECOND,
    'downtime-limit': downtimeMs,
    'tls-creds': isDirect ? MIGRATION_TLS_ID : '',
  });
  const uri = isDirect ? `fd:${passedSocketName(null)}` : `unix:${outgoingSocketName(null)}`;
  await qmp.run('migrate', { uri }, { signal });
};

/** Waits for a status of the outgoing migration, and calls `onProgress` until then. Throws `QEMU_FAILED`. */
export const waitForMigrationStatus = (
  qmp: Qmp,
  expectedStatus: 'pre-switchover' | 'completed',
  { signal, onProgress }: { readonly signal: AbortSignal; readonly onProgress?: (ram: MemoryProgress) => unknown },
): Promise<true> =>
  qmp.until(
    async () => {
      const { status, ram, 'error-desc': reason } = await queryMigration(qmp, signal);
      if (status === expectedStatus) return true;
      if (FINAL_STATUSES.includes(status))
        throw new AppError('QEMU_FAILED', { message: `failed to transfer the memory of the VM: ${reason ?? status}` });
      if (ram !== undefined && ram.total > 0) await onProgress?.(ram);
      return null;
    },
    { signal, everyMs: POLL_INTERVAL_MS },
  );

/**
 * Sends the guest's memory from the source, and resolves when the guest is paused and the transfer is complete. After a
 * failure, the guest continues on the source.
 */
export const sendGuest = async (
  qmp: Qmp,
  options: MigrationOptions & { readonly keepsBitmaps: boolean },
): Promise<void> => {
  const { disks, signal, onProgress } = options;
  const bits = options.keepsBitmaps ? countMigratedBits(await queryBlockNodes(qmp)) : 0;
  const hasBitmaps = bits > 0;
  const resolveStall = createStallResolver(bits, {
    'downtime-limit': DOWNTIME_MS,
    'max-bandwidth': options.bytesPerSecond || UNLIMITED_BYTES_PER_SECOND,
  });
  const report = (ram: MemoryProgress): void =>
    onProgress({
      totalBytes: ram.total,
      remainingBytes: ram.remaining,
      bytesPerSecond: (ram.mbps * 1e6) / 8,
      dirtyBytesPerSecond: ram['dirty-pages-rate'] * ram['page-size'],
    });
  const observe = async (ram: MemoryProgress): Promise<void> => {
    report(ram);
    const limits = hasBitmaps ? resolveStall(ram.remaining, performance.now()) : null;
    if (limits !== null) await qmp.run('migrate-set-parameters', limits, { signal, timeoutMs: null });
  };
  try {
    await startOutgoingMigration(qmp, { ...options, hasBitmaps, downtimeMs: DOWNTIME_MS });
    // Before this status, QEMU pauses the guest and flushes all block nodes, which include the mirrors' targets. If a
    // flush fails, the migration fails.
    await waitForMigrationStatus(qmp, 'pre-switchover', { signal, onProgress: observe });
    for (const job of disks.map((disk) => MIRROR_PREFIX + disk)) {
      // Canceling a mirror that is ready completes the copy, and keeps the source on its own disk.
      await qmp.run('block-job-cancel', { device: job }, { signal });
      const error = await finishJob(qmp, job, signal);
      if (error !== null) throw copyFailure(error);
    }
    await qmp.run('migrate-continue', { state: 'pre-switchover' }, { signal });
    await waitForMigrationStatus(qmp, 'completed', { signal, onProgress: report });
  } catch (error) {
    await qmp.run('migrate_cancel').catch(() => undefined);
    throw error;
  }
};

/** Shuts down the connections of a migration and its mirrors, so that all requests that wait for them fail. */
export const breakMigrationConnections = async (
  qmp: Qmp,
  options: { readonly isOutOfBand: boolean },
): Promise<void> => {
  for (const instance of YankInstancesSchema.parse(await qmp.run('query-yank', {}, options)))
    if (instance.type === 'migration' || instance['node-name']?.startsWith(MIRROR_PREFIX))
      // The connection may have closed in the meantime.
      await qmp.run('yank', { instances: [instance] }, options).catch(() => undefined);
};

/** QEMU reports the outcome of a migration shortly before it accepts `cont`. */
export const waitUntilFinalized = (qmp: Qmp, signal: AbortSignal): Promise<true> =>
  qmp.until(
    async () => {
      const { status } = StatusSchema.parse(await qmp.run('query-status', {}, { signal, timeoutMs: null }));
      return status !== 'finish-migrate' || null;
    },
    { signal, everyMs: 2 },
  );

/**
 * Cancels a migration on the source and removes its mirrors, including those that a previous agent started. QEMU
 * accepts `cont` afterwards.
 */
export const cancelOutgoingMigration = async (qmp: Qmp, signal: AbortSignal): Promise<void> => {
  await breakMigrationConnections(qmp, { isOutOfBand: false });
  await qmp.run('migrate_cancel');
  await qmp.until(async () => FINAL_STATUSES.includes((await queryMigration(qmp, signal)).status) || null, {
    signal,
    everyMs: 50,
  });
  await waitUntilFinalized(qmp, signal);
  for (const { device } of await queryMirrors(qmp)) {
    // The job may have finished in the meantime.
    await qmp.run('block-job-cancel', { device, force: true }).catch(() => undefined);
    await finishJob(qmp, device, signal);
  }
  const nodes = NodesSchema.parse(await qmp.run('query-named-block-nodes', { flat: true }));
  for (const node of nodes) if (node['node-name'].startsWith(MIRROR_PREFIX)) await qmp.run('blockdev-del', node);
};
