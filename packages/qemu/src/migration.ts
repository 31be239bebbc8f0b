/** What two QEMUs are told so that a guest goes from one to the other. Each speaks through sockets in its own directory, and knows nothing of a network. */
import { mustPauseToMigrate } from '@quorate/core/compute/guest-memory';
import { AppError } from '@quorate/core/errors/app-error';
import { z } from 'zod';
import { diskNode } from './arguments';
import { diskFailure, finishJob } from './disks';
import type { Qmp } from './qmp';

/** The one directory in which QEMU may make a socket once it is another user, and that socket. */
export const EXPORT_DIR = 'export';
export const EXPORT_SOCKET = `${EXPORT_DIR}/nbd.sock`;
/** Where the agent listens for the source's QEMU. `disk` null: the memory. */
export const outSocket = (disk: number | null): string => `out-${disk ?? 'memory'}.sock`;

const MIRROR = 'mirror';
const EVERY_MS = 500;
const MirrorsSchema = z.array(
  z.object({ device: z.string(), status: z.string(), offset: z.number(), len: z.number() }),
);
const MigrationSchema = z.object({
  status: z.string().default('none'),
  'error-desc': z.string().optional(),
  ram: z.object({ remaining: z.number(), total: z.number() }).optional(),
});
const NodesSchema = z.array(z.object({ 'node-name': z.string() }));
const VersionSchema = z.object({ qemu: z.object({ major: z.number(), minor: z.number(), micro: z.number() }) });
const KvmSchema = z.object({ enabled: z.boolean() });
/** Five announcements within about a second. These are the defaults of QEMU's migration parameters `announce-*`. */
const ANNOUNCEMENTS = { rounds: 5, initial: 50, step: 100, max: 550 };
const OVER = ['none', 'completed', 'failed', 'cancelled'];

type How = {
  readonly disks: readonly number[];
  readonly signal: AbortSignal;
  readonly onPercent: (percent: number) => void;
};

const enable = (qmp: Qmp, ...names: string[]) =>
  qmp.run('migrate-set-capabilities', { capabilities: names.map((capability) => ({ capability, state: true })) });
const migrationOf = async (qmp: Qmp, signal: AbortSignal) =>
  MigrationSchema.parse(await qmp.run('query-migrate', {}, { signal, timeoutMs: null }));
const mirrorsOf = async (qmp: Qmp) =>
  MirrorsSchema.parse(await qmp.run('query-block-jobs')).filter(({ device }) => device.startsWith(MIRROR));

/** Whether the guest must be paused before its memory is sent. Asks the process, because the installed QEMU can be newer. */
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
  await announceGuest(qmp);
};

/** Of the target, before anything comes. */
export const expectGuest = async (qmp: Qmp, disks: readonly number[]): Promise<void> => {
  // Else it takes over disks that are shared as soon as it has the memory, and the source could not go on.
  await enable(qmp, 'late-block-activate');
  if (disks.length > 0) await qmp.run('nbd-server-start', { addr: { type: 'unix', data: { path: EXPORT_SOCKET } } });
  for (const node of disks.map(diskNode))
    await qmp.run('block-export-add', { type: 'nbd', id: node, 'node-name': node, writable: true });
};

/** Of the target: resolves when it has all of the guest. Where that fails it ends. */
export const receiveGuest = async (qmp: Qmp, { disks, signal }: Omit<How, 'onPercent'>): Promise<void> => {
  await qmp.until(async () => (await migrationOf(qmp, signal)).status === 'completed' || null, { signal, everyMs: 5 });
  if (disks.length > 0) await qmp.run('nbd-server-stop');
};

/** Of the source: copies what the disks hold above their bases, and resolves when the copies follow the guest's writes. */
export const mirrorDisks = async (qmp: Qmp, { disks, signal, onPercent }: How): Promise<void> => {
  for (const disk of disks) {
    const name = MIRROR + disk;
    await qmp.run(
      'blockdev-add',
      { 'node-name': name, driver: 'nbd', server: { type: 'unix', path: outSocket(disk) }, export: diskNode(disk) },
      { signal },
    );
    await qmp.run(
      'blockdev-mirror',
      { 'job-id': name, device: diskNode(disk), target: name, sync: 'top', 'auto-dismiss': false },
      { signal },
    );
  }
  const look = async (): Promise<true | null> => {
    const mirrors = await mirrorsOf(qmp);
    const ended = mirrors.find(({ status }) => status === 'concluded');
    if (ended !== undefined) throw copyFailure(await finishJob(qmp, ended.device));
    const sum = (key: 'offset' | 'len'): number => mirrors.reduce((bytes, one) => bytes + one[key], 0);
    onPercent(Math.floor((100 * sum('offset')) / Math.max(1, sum('len'))));
    return mirrors.every(({ status }) => status === 'ready') || null;
  };
  await qmp.until(look, { signal, everyMs: EVERY_MS });
};

const copyFailure = (words: string | null): AppError =>
  diskFailure(`failed to copy a disk: ${words ?? 'the copy stopped before it was complete'}`);

/** Of the source: resolves when the guest stands still and all of it is sent. After a failure it runs on. */
export const sendGuest = async (qmp: Qmp, { disks, signal, onPercent }: How): Promise<void> => {
  const until = (wanted: string) =>
    qmp.until(
      async () => {
        const { status, ram, 'error-desc': words } = await migrationOf(qmp, signal);
        if (status === wanted) return true;
        if (OVER.includes(status))
          throw new AppError('QEMU_FAILED', { message: `failed to transfer the memory of the VM: ${words ?? status}` });
        if (ram !== undefined && ram.total > 0)
          onPercent(Math.max(0, Math.floor(100 - (100 * ram.remaining) / ram.total)));
        return null;
      },
      { signal, everyMs: EVERY_MS },
    );
  // A guest that writes faster than its memory is sent is slowed down.
  await enable(qmp, 'events', 'auto-converge', 'pause-before-switchover');
  await qmp.run('migrate-set-parameters', { 'max-bandwidth': 2 ** 30 });
  try {
    await qmp.run('migrate', { uri: `unix:${outSocket(null)}` }, { signal });
    await until('pre-switchover');
    for (const job of disks.map((disk) => MIRROR + disk)) {
      // For one that is ready this means: write the rest, flush, and stay on the own disk.
      await qmp.run('block-job-cancel', { device: job }, { signal });
      const error = await finishJob(qmp, job, signal);
      if (error !== null) throw copyFailure(error);
    }
    await qmp.run('migrate-continue', { state: 'pre-switchover' }, { signal });
    await until('completed');
  } catch (error) {
    await qmp.run('migrate_cancel').catch(() => undefined);
    throw error;
  }
};

/** Of a source that keeps its guest: takes back whatever of the above was begun, by this agent or an earlier one. */
export const callOff = async (qmp: Qmp, signal: AbortSignal): Promise<void> => {
  await qmp.run('migrate_cancel');
  await qmp.until(async () => OVER.includes((await migrationOf(qmp, signal)).status) || null, { signal, everyMs: 50 });
  for (const { device } of await mirrorsOf(qmp)) {
    // It may have ended by now.
    await qmp.run('block-job-cancel', { device, force: true }).catch(() => undefined);
    await finishJob(qmp, device, signal);
  }
  const nodes = NodesSchema.parse(await qmp.run('query-named-block-nodes', { flat: true }));
  for (const node of nodes) if (node['node-name'].startsWith(MIRROR)) await qmp.run('blockdev-del', node);
};
