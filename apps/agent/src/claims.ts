/**
 * The node's side of claims. A guest runs only behind a guard whose time ends before the lease does: that time is counted from before each renewal was
 * asked for, and once it has passed nothing renews it.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { claimAsks, claimTimes } from '@quorate/core/compute/claims';
import type { VmSpec } from '@quorate/core/compute/vm';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { isTimeout, raceAbort, withTimeout } from '@quorate/kit/abort';
import { FILES } from '@quorate/qemu/arguments';
import type { Launcher } from '@quorate/qemu/launcher';
import { isAlive, type QemuProcess } from '@quorate/qemu/process';
import { dueMsOf, dueWord, sinceBootMs, startGuard } from './guard';
import type { AgentHere } from './here';
import type { ClaimedProcess, Claims } from './vms/needs';

type Here = Pick<AgentHere, 'ask' | 'clock' | 'dir' | 'logger' | 'signal'>;
type Holding = {
  readonly spec: VmSpec;
  readonly process: ClaimedProcess;
  readonly over: AbortController;
  dueMs: number;
  guard: QemuProcess | null;
};

const TAKE_MS = 10_000;
/** The release of the run before, or of the node that the machine comes from, may be on its way. */
const HAND_OVER_MS = 2_000;
const AGAIN_MS = 100;
const RELEASE_MS = 120_000;
const LINE_CHARS = 255;

export const openClaims = (here: Here, launcher: Launcher): Claims => {
  const { ask, signal: life } = here;
  const files = openFiles(join(here.dir, 'claims'));
  const { take, keep } = createKeeping(here, { launcher, files });
  const holdings = new Map<string, Holding>();
  life.addEventListener('abort', () => {
    for (const { over } of holdings.values()) over.abort(life.reason);
  });
  const begin = (spec: VmSpec, process: ClaimedProcess, kept: Pick<Holding, 'dueMs' | 'guard'>): Holding => {
    life.throwIfAborted();
    const holding = { spec, process, over: new AbortController(), ...kept };
    holdings.get(spec.id)?.over.abort();
    holdings.set(spec.id, holding);
    return holding;
  };
  return {
    hold: async (spec, process, signal) => {
      const had = holdings.get(spec.id);
      const isGuarded = had?.process.name === process.name && had.guard !== null;
      if (isGuarded && had.dueMs <= sinceBootMs()) throw ranOut();
      if (isGuarded) return;
      const holding = begin(spec, process, { dueMs: 0, guard: null });
      void keep(holding, await take(holding, signal));
    },
    resume: (spec, process) => {
      const kept = files.read(spec.id);
      // Without its file it has never had the claim, and its guest has not run.
      if (kept?.run === process.name) void keep(begin(spec, process, kept), 0);
    },
    release: ({ id }) => {
      const holding = holdings.get(id);
      const run = holding?.process.name ?? files.read(id)?.run;
      holding?.over.abort();
      holdings.delete(id);
      files.remove(id);
      // Otherwise it runs out.
      if (run !== undefined) ask(claimAsks.release, { id, run }, withTimeout(life, RELEASE_MS)).catch(() => undefined);
    },
  };
};

const createKeeping = (
  { ask, clock, logger }: Here,
  { launcher, files }: { readonly launcher: Launcher; readonly files: ReturnType<typeof openFiles> },
) => {
  /** Resolves to when the next one is due. */
  const renew = async (holding: Holding, signal: AbortSignal): Promise<number> => {
    const { spec, process, dueMs, over } = holding;
    const isHeld = dueMs > 0;
    const askedMs = sinceBootMs();
    if (isHeld && askedMs >= dueMs) throw ranOut();
    const { ttlSeconds } = await ask(
      claimAsks.hold,
      { id: spec.id, run: process.name, isHeld },
      withTimeout(signal, isHeld ? dueMs - askedMs : TAKE_MS),
    );
    over.signal.throwIfAborted();
    if (isHeld && sinceBootMs() >= dueMs) throw ranOut();
    const { holdsMs, renewEveryMs } = claimTimes(ttlSeconds);
    files.write({ ...holding, dueMs: askedMs + holdsMs });
    holding.dueMs = askedMs + holdsMs;
    return renewEveryMs;
  };
  const requireGuard = async (holding: Holding): Promise<void> => {
    const { spec, process, guard, over } = holding;
    if (guard !== null && (await isAlive(guard))) return;
    holding.guard = await startGuard(launcher, {
      process,
      file: files.pathOf(spec.id),
      logPath: join(process.dir, FILES.log),
    });
    over.signal.throwIfAborted();
    if (holding.guard === null)
      throw new AppError('NODE_UNSCHEDULABLE', {
        message: `the self-fencing watchdog of VM ${spec.name} exited immediately after it started`,
      });
    files.write(holding);
  };

  /** Claim, guard, and once more the claim: whenever this process freezes from then on, the guard is there. */
  const take = async (holding: Holding, signal: AbortSignal): Promise<number> => {
    for (const untilMs = clock.monotonic() + HAND_OVER_MS; holding.dueMs === 0; ) {
      await renew(holding, signal).catch((error: unknown) => {
        if (isAppError(error, 'VM_BUSY') && clock.monotonic() < untilMs) return clock.sleep(AGAIN_MS, signal);
        if (signal.aborted || !isTimeout(error)) throw error;
        throw new AppError('NO_QUORUM', {
          message: `no replica granted the HA lease for VM ${holding.spec.name}`,
          cause: error,
        });
      });
    }
    try {
      await requireGuard(holding);
      const everyMs = await renew(holding, signal);
      await requireGuard(holding);
      return everyMs;
    } catch (error) {
      holding.guard = null;
      throw error;
    }
  };

  /** Until the process is gone or the agent ends. When the time has passed it kills too, in case the guard is dead. */
  const keep = async (holding: Holding, firstMs: number): Promise<void> => {
    const { spec, process, over } = holding;
    let failure: unknown = null;
    for (let restMs = firstMs; sinceBootMs() < holding.dueMs; ) {
      await clock.sleep(Math.min(restMs, holding.dueMs - sinceBootMs()), over.signal).catch(() => undefined);
      if (over.signal.aborted) return;
      // A refusal may pass: after a restore its record comes back within moments.
      restMs = await raceAbort(requireGuard(holding), withTimeout(over.signal, holding.dueMs - sinceBootMs()))
        .then(() => renew(holding, over.signal))
        .catch((error: unknown) => {
          failure = error;
          return 5 * AGAIN_MS;
        });
    }
    if (over.signal.aborted) return;
    logger.warn({ vm: spec.name, chain: errorChain(failure) }, 'HA lease expired; powering off the VM');
    if (await isAlive(process))
      await launcher
        .kill(process)
        .catch((err: unknown) => logger.error({ vm: spec.name, err }, 'failed to kill the VM process'));
  };
  return { take, keep };
};

/** One line for each machine: the guard's time, the run, the guard. Not synced: it means nothing after a boot, but for the run that is to be released. */
const openFiles = (dir: string) => {
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  const pathOf = (id: string): string => join(dir, id);
  return {
    pathOf,
    write: ({ spec, process, dueMs, guard }: Holding): void => {
      const line = `${dueWord(dueMs)} ${process.name} ${guard?.pid ?? 0} ${guard?.startTime ?? '-'}`;
      // In place: a renewal must need no room on a disk that guests may fill.
      writeFileSync(pathOf(spec.id), `${line.padEnd(LINE_CHARS)}\n`, {
        mode: 0o600,
        flag: existsSync(pathOf(spec.id)) ? 'r+' : 'w',
      });
    },
    read: (id: string) => {
      try {
        const [due = '', run = '', pid = '0', startTime = ''] = readFileSync(pathOf(id), 'utf8').trim().split(' ');
        return run === ''
          ? null
          : { run, dueMs: dueMsOf(due), guard: pid === '0' ? null : { pid: Number(pid), startTime } };
      } catch {
        return null;
      }
    },
    remove: (id: string): void => rmSync(pathOf(id), { force: true }),
  };
};

const ranOut = (): AppError => new AppError('JOB_LEASE_LOST', { message: 'the HA lease was not renewed in time' });
