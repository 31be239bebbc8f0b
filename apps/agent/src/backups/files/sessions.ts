/** Keeps the file restore sessions of a node, limits their number, and ends those that are idle. */
import { Duplex, PassThrough, type Readable } from 'node:stream';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { GuestListing, GuestPage } from '@quorate/core/vm-backups/guest-files';
import { createLatch, raceAbort } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import type { Browser } from './browser';

type Request = { readonly session: string; readonly project: string; readonly maxProjectSessions: number };
/** Starts the appliance and calls `use`. The signal that `use` gets also aborts if the appliance fails. */
type RunSession = (signal: AbortSignal, use: (browser: Browser, signal: AbortSignal) => Promise<void>) => Promise<void>;
type Session = {
  readonly id: string;
  readonly project: string;
  readonly stop: AbortController;
  /** Resolves when the appliance and its files are gone. */
  readonly closed: Promise<unknown>;
  browser: Browser | null;
  /** The number of running listings and downloads. The start counts as one. */
  users: number;
  lastUsedAtMs: number;
};

/** VM placement does not account for the memory of the appliances. */
const MAX_SESSIONS = 4;
const IDLE_TIMEOUT_MS = 300_000;
/** A session that has been idle for this long gives way to a new session. */
const MIN_IDLE_MS = 5_000;

const endedError = (): AppError =>
  new AppError('FILE_RESTORE_ENDED', { message: 'the session that was reading this backup has ended' });

/** Returns the session that must end before another one starts, or null. Throws if there is no capacity. */
const chooseSessionToEnd = (sessions: readonly Session[], request: Request, nowMs: number): Session | null => {
  const own = sessions.filter(({ project }) => project === request.project);
  const isOverBudget = own.length >= request.maxProjectSessions;
  if (!isOverBudget && sessions.length < MAX_SESSIONS) return null;
  const [oldest] = (isOverBudget ? own : sessions)
    .filter(({ users, lastUsedAtMs }) => users === 0 && nowMs - lastUsedAtMs >= MIN_IDLE_MS)
    .sort((a, b) => a.lastUsedAtMs - b.lastUsedAtMs);
  if (oldest !== undefined && own.length <= request.maxProjectSessions) return oldest;
  throw isOverBudget
    ? new AppError('QUOTA_EXCEEDED', { message: 'the project has too many file restores on this host' })
    : new AppError('NODE_UNSCHEDULABLE', { message: `${MAX_SESSIONS} other file restores are in progress` });
};

/** A link carries only duplex streams. The result ignores its input. */
const toDuplex = (content: Readable): Duplex => {
  const stream = new Duplex({ read: () => void content.resume(), write: (_bytes, _encoding, done) => done() });
  content.on('data', (bytes: Buffer) => stream.push(bytes) || content.pause());
  content.on('end', () => stream.push(null)).on('error', (error) => stream.destroy(error));
  return stream.on('error', () => undefined).once('close', () => content.destroy());
};

export const createSessions = (clock: Pick<Clock, 'monotonic' | 'sleep'>) => {
  const sessions = new Map<string, Session>();
  const end = (session: Session): Promise<unknown> => {
    sessions.delete(session.id);
    session.stop.abort(endedError());
    return session.closed;
  };
  const release = (session: Session): void => {
    session.users -= 1;
    session.lastUsedAtMs = clock.monotonic();
  };
  const acquire = (id: string) => {
    const session = sessions.get(id);
    if (session === undefined || session.browser === null) throw endedError();
    session.users += 1;
    return { session, browser: session.browser };
  };
  const waitUntilIdle = async (session: Session, signal: AbortSignal): Promise<void> => {
    for (let idleMs = 0; idleMs < IDLE_TIMEOUT_MS;) {
      await clock.sleep(IDLE_TIMEOUT_MS - idleMs, signal);
      idleMs = session.users > 0 ? 0 : clock.monotonic() - session.lastUsedAtMs;
    }
  };
  return {
    /** Implements `fileRestoreCalls.session`. The session ends when `signal` aborts. */
    open: async (request: Request, run: RunSession, signal: AbortSignal): Promise<Duplex> => {
      const replaced = chooseSessionToEnd([...sessions.values()], request, clock.monotonic());
      const ready = createLatch<Duplex>();
      const stop = new AbortController();
      const stream = new PassThrough().on('error', () => undefined);
      const use = async (browser: Browser, runSignal: AbortSignal): Promise<void> => {
        session.browser = browser;
        release(session);
        ready.resolve(stream);
        try {
          await waitUntilIdle(session, runSignal);
        } catch (error) {
          stop.abort(runSignal.reason ?? error);
        }
        void end(session);
      };
      const closed = Promise.resolve(replaced && end(replaced))
        .then(() => run(AbortSignal.any([signal, stop.signal]), use))
        .catch((error: unknown) => stop.abort(error))
        .finally(() => {
          sessions.delete(request.session);
          stream.destroy(toAppError(stop.signal.reason));
        });
      const { session: id, project } = request;
      const session: Session = { id, project, stop, closed, browser: null, users: 1, lastUsedAtMs: 0 };
      sessions.set(id, session);
      return ready.wait(stop.signal);
    },
    list: async (id: string, page: GuestPage, signal: AbortSignal): Promise<GuestListing> => {
      const { session, browser } = acquire(id);
      return raceAbort(browser.list(page, signal), session.stop.signal).finally(() => release(session));
    },
    read: async (id: string, path: string, signal: AbortSignal): Promise<Duplex> => {
      const { session, browser } = acquire(id);
      try {
        return toDuplex(await browser.read(path, signal)).once('close', () => release(session));
      } catch (error) {
        release(session);
        throw error;
      }
    },
    endAll: async (): Promise<void> => void (await Promise.all([...sessions.values()].map(end))),
  };
};
