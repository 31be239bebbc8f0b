/**
 * A host service for the lab that runs an installed Ceph as child processes, with files as disks. It changes nothing
 * outside its directory, so it has no packet filter and installs no packages.
 */
import { createHash } from 'node:crypto';
import { appendFile, mkdir, mkdtemp, open, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { hostname, release, tmpdir, totalmem, type, uptime } from 'node:os';
import { join } from 'node:path';
import type { HostReport } from '@quorate/core/api/host-service';
import { AppError } from '@quorate/core/errors/app-error';
import type { Disk } from '@quorate/core/hosts/disks';
import { pathExists } from '@quorate/kit/atomic-file';
import { systemClock } from '@quorate/kit/clock';
import { exec } from '@quorate/kit/exec';
import { silentLogger } from '@quorate/kit/logger';
import { changedError } from '../disks/erase';
import { readOsdLabel } from '../disks/osd-disks';
import { PROGRAM_ENV, run } from '../disks/programs';
import { serveHostCalls } from '../socket';
import { type CephPlatform, type Daemon, describeDaemon, describeOsd, readMember } from './local';
import { createCeph } from './service';

type Options = {
  readonly dir: string;
  readonly address: string;
  /** Starts no daemon that has another address. A real host cannot bind to one, but all loopback addresses work. */
  readonly hasOnlyAddress?: boolean;
  readonly diskCount: number;
  readonly diskBytes: number;
};

const MAX_TIMEOUT_MS = 2 ** 31 - 1;
const UNKNOWN_SMART = {
  status: 'unknown',
  reasons: [],
  reallocatedSectors: null,
  wearPercent: null,
  temperatureCelsius: null,
  powerOnHours: null,
} satisfies Disk['smart'];

const READ_ONLY = 'the lab does not change the computer on which it runs';

const describeHost = (): HostReport => ({
  disks: { problem: null, disks: [], mounts: [] },
  network: {
    links: [],
    config: { interfaces: [] },
    revision: 'none',
    trial: null,
    readOnly: { network: READ_ONLY, dns: READ_ONLY, ntp: READ_ONLY },
  },
  system: {
    hostname: hostname(),
    operatingSystem: type(),
    kernel: release(),
    arch: process.arch,
    bootId: `${process.pid}`,
    bootedAt: new Date(Date.now() - uptime() * 1_000).toISOString(),
    failedUnits: [],
  },
  updates: {
    readOnlyReason: READ_ONLY,
    checkedAt: null,
    checkError: null,
    isBusy: false,
    pending: 0,
    security: 0,
    rebootReason: null,
  },
});

/** Restarts each daemon until it is disabled. The kernel kills the daemons when this process exits. */
const createSupervisor = (dir: string) => {
  const running = new Map<string, { readonly stop: AbortController; readonly done: Promise<void> }>();
  const supervise = async ({ name, command }: Daemon, signal: AbortSignal): Promise<void> => {
    const onOutput = (_: string, chunk: Buffer) =>
      void appendFile(join(dir, `${name}.log`), chunk).catch(() => undefined);
    const options = { env: PROGRAM_ENV, cwd: '/', timeoutMs: MAX_TIMEOUT_MS, maxBytes: 0, onOutput, signal };
    // In its own process group, a daemon outlasts Ctrl-C until the VMs have shut down.
    while (!signal.aborted) {
      await exec('setpriv', ['--pdeathsig', 'KILL', ...command], { ...options, killsGroup: true }).catch(
        () => undefined,
      );
      await systemClock.sleep(2_000, signal).catch(() => undefined);
    }
  };
  const disable = async ({ name }: Pick<Daemon, 'name'>): Promise<void> => {
    const entry = running.get(name);
    running.delete(name);
    entry?.stop.abort();
    await entry?.done;
  };
  return {
    enable: async (daemon: Daemon): Promise<void> => {
      const stop = new AbortController();
      if (!running.has(daemon.name)) running.set(daemon.name, { stop, done: supervise(daemon, stop.signal) });
    },
    disable,
    killAll: () => Promise.all([...running.keys()].map((name) => disable({ name }))),
  };
};

const describeFile = async (dir: string, id: string): Promise<Disk> => {
  const path = join(dir, id);
  const file = await open(path);
  const { buffer } = await file.read(Buffer.alloc(4_096)).finally(() => file.close());
  const isUsed = (await readOsdLabel(path)) !== null;
  return {
    id,
    path: path.slice(-256),
    model: 'File',
    sizeBytes: (await stat(path)).size,
    isRotational: false,
    contents: isUsed ? ['ceph_bluestore'] : [],
    use: isUsed ? { kind: 'member', message: 'belongs to a Ceph OSD' } : null,
    fingerprint: isUsed ? null : createHash('sha256').update(path).update(buffer).digest('hex').slice(0, 32),
    smart: UNKNOWN_SMART,
  };
};

const createRuntime = ({ dir, address, hasOnlyAddress }: Options, diskIds: readonly string[]) => {
  const { killAll, ...supervisor } = createSupervisor(dir);
  const findDisk = async (id: string) => {
    if (!diskIds.includes(id)) throw new AppError('NOT_FOUND', { message: `the host has no disk with the ID ${id}` });
    return { ...(await describeFile(dir, id)), path: join(dir, id) };
  };
  const runtime: CephPlatform = {
    ...supervisor,
    enable: async (daemon) => {
      if (!hasOnlyAddress || (await readMember(runtime))?.address === address) await supervisor.enable(daemon);
    },
    dir: join(dir, 'ceph'),
    // Quorate needs no manager module, and the lab saves their memory.
    settings: [
      ...['run_dir', 'crash_dir'].map((name) => `${name} = ${dir}`),
      `mgr_module_path = ${dir}/ceph/mgr`,
      'osd_mclock_skip_benchmark = true',
    ],
    user: null,
    memoryBytes: totalmem(),
    inspect: async () => ({
      problem: null,
      isInstalled: true,
      version: /\d+\.\d+\.\d+/.exec(await run('ceph-mon', ['--version']))?.[0] ?? null,
      // All hosts of the lab share one clock.
      isClockSynchronized: true,
      addresses: [{ address, prefixLength: 8, speedMbps: null }],
    }),
    filter: async () => undefined,
    listWaitingConnections: async () => [],
    closeConnections: async () => undefined,
    findDisk,
    withErasedDisk: async ({ id, fingerprint }, { beforeErase, use }) => {
      const disk = await findDisk(id);
      if (disk.fingerprint !== fingerprint) throw changedError(id);
      await beforeErase(disk);
      await use(disk);
    },
  };
  return { runtime, killAll };
};

/**
 * Starts the service, and the daemons that `dir` has from an earlier run. Set `host.service_dir` to `serviceDir`. The
 * disks are sparse files with the IDs `disk-1`, `disk-2` and so on. `powerOff` kills the daemons and stops the service.
 */
export const startProcessCephHost = async (options: Options) => {
  const { dir, diskCount, diskBytes } = options;
  const diskIds = Array.from({ length: diskCount }, (_, index) => `disk-${index + 1}`);
  await mkdir(dir, { recursive: true, mode: 0o700 });
  for (const path of diskIds.map((id) => join(dir, id)))
    if (!(await pathExists(path))) await writeFile(path, '').then(() => truncate(path, diskBytes));
  // The path of a Unix socket is limited to 107 bytes.
  const serviceDir = await mkdtemp(join(tmpdir(), 'quorate-host-'));
  const { runtime, killAll } = createRuntime(options, diskIds);
  const report = describeHost();
  let stop: (() => Promise<void>) | null = null;
  const powerOn = async (): Promise<void> => {
    if (stop !== null) return;
    const member = await readMember(runtime);
    if (member?.monitor === 'joined') await runtime.enable(describeDaemon(runtime, 'mgr', member));
    if (member && (await pathExists(join(runtime.dir, 'mon'))))
      await runtime.enable(describeDaemon(runtime, 'mon', member));
    for (const osd of member?.osds ?? []) if (osd.isComplete) await runtime.enable(describeOsd(runtime, osd));
    const closing = new AbortController();
    const ceph = createCeph(runtime, { logger: silentLogger, signal: closing.signal });
    const stopServing = await serveHostCalls(serviceDir, {
      ...ceph.handlers,
      observe: async () => ({ ...report, ceph: (await ceph.observe()) ?? undefined }),
      listDisks: async () => ({
        disks: await Promise.all(diskIds.map((id) => describeFile(dir, id))),
        mounts: [],
        missingPackages: [],
      }),
      runUpdate: async ({ action }) =>
        action.startsWith('install-ceph') ? { state: 'succeeded', log: '' } : { state: 'failed', log: READ_ONLY },
    });
    stop = async () => {
      closing.abort();
      await killAll();
      await stopServing();
      // A call that was in progress can have started a daemon.
      await killAll();
    };
  };
  const powerOff = async (): Promise<void> => {
    await stop?.();
    stop = null;
  };
  await powerOn();
  return {
    serviceDir,
    powerOn,
    powerOff,
    close: () => powerOff().then(() => rm(serviceDir, { recursive: true, force: true })),
  };
};
export type ProcessCephHost = Awaited<ReturnType<typeof startProcessCephHost>>;
