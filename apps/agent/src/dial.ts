/** Keeps a link with every replica that the agent knows of, and asks over them. A replica of an older generation than one that it has obeyed gets none. */
import type { PeerCertificate } from 'node:tls';
import {
  type Briefing,
  NODE_GENERATION_PATH,
  NODE_LINK_PATH,
  NODE_LINK_PROTOCOL,
  NodeGenerationSchema,
  nodeCalls,
} from '@quorate/core/compute/node-wire';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { createReplicaClient, upgradeAt } from '@quorate/host/replica-client';
import { raceAbort } from '@quorate/kit/abort';
import { createAlarm } from '@quorate/kit/alarm';
import { createBackoff } from '@quorate/kit/backoff';
import { createFailureLog } from '@quorate/kit/failure-log';
import { createFeed } from '@quorate/kit/feed';
import { openWire, parseMessage, type Serving, type Wire, type WireRequest } from '@quorate/kit/wire';
import { unitIn } from '@quorate/pki/names';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { serialOf } from '@quorate/pki/revocation-list';
import type { AgentHere } from './here';

type Credentials = {
  readonly certPem: string;
  readonly keyPem: string;
  readonly trustPem: string;
  readonly generation: number;
  /** Serial numbers of the certificates of removed members. */
  readonly endedSerials?: readonly string[];
};

/** Whom the agent dials, as whom, and what it keeps of what it hears. */
export type Membership = {
  /** Asked anew for each attempt. `generation`: the newest that it has obeyed. */
  readonly credentials: () => Promise<Credentials>;
  /** Before anything is done for a replica of this generation. */
  readonly obey: (generation: number) => Promise<void>;
  /** Follows this older generation again, because the recovery that began the newer one was undone. */
  readonly returnTo: (generation: number) => Promise<void>;
  /** `replicaUrls`: all that it dials now. */
  readonly hear: (briefing: Briefing, ask: AgentHere['ask']) => Promise<void>;
};

type Dialling = {
  readonly membership: Membership;
  readonly answer: (request: WireRequest, serving: Serving) => Promise<unknown>;
};
/** `told`: the replicas that this one knows. */
type Link = {
  readonly url: string;
  readonly wire: Wire;
  readonly generation: number;
  readonly serial: string;
  told: readonly string[] | null;
};

const AGAIN = { baseMs: 100, maxMs: 1_000 };
/** After so many attempts in vain it is no restart that it waits for. */
const EAGER_ATTEMPTS = 60;
const PATIENT_MS = 4_000;
/** The next replica is asked as well when one takes so long. */
const HEDGE_MS = 700;
const ASK_AGAIN_MS = 200;
/** Another replica, or another moment, may do better. */
const PASSING: readonly ErrorCode[] = [
  'CANCELLED',
  'CA_KEY_MISSING',
  'DAEMON_UNREACHABLE',
  'ETCD_UNAVAILABLE',
  'LEARNER_READ_ONLY',
  'NO_LEADER',
  'NO_QUORUM',
  'CLONE_SUSPENDED',
  'RATE_LIMITED',
  'STARTING',
  'STOPPING',
  'TIMEOUT',
];

/** `dial` adds addresses; those that no linked replica knows any more, and that do not answer, are dropped. `links` changes with each link. */
export const createDialler = (
  here: Pick<AgentHere, 'clock' | 'logger' | 'signal'>,
  { membership, answer }: Dialling,
) => {
  const { clock, logger, signal } = here;
  const links = createFeed<readonly Link[]>([]);
  const dialled = new Set<string>();
  const ask = createAsk(here, links);
  const ended = new Set<string>();
  let newest = 0;
  const isWanted = (url: string): boolean => {
    const briefed = links.get().filter(({ told }) => told !== null);
    return briefed.length === 0 || briefed.some((link) => link.url === url || link.told?.includes(url));
  };

  /** A newer generation that still answers is not left, whatever a replica of an older one says. */
  const returnIfUndone = async (url: string, credentials: Credentials): Promise<void> => {
    const { generation, undoneGeneration } = await askGeneration(url, credentials, signal);
    if (
      undoneGeneration === null ||
      undoneGeneration < Math.max(newest, credentials.generation) ||
      links.get().length > 0
    )
      return;
    logger.warn(
      { url, generation, undoneGeneration },
      'a cluster recovery was undone; this node is returning to the previous generation',
    );
    newest = generation;
    await membership.returnTo(generation);
  };

  const hold = async (url: string): Promise<void> => {
    const own = await membership.credentials();
    const credentials = { ...own, endedSerials: [...ended, ...(own.endedSerials ?? [])] };
    const { socket, generation, serial } = await connect(url, credentials).catch(async (error: unknown) => {
      // Replicas before 0.4.0 do not answer this question.
      if (isAppError(toAppError(error).cause, 'GENERATION_FENCED'))
        await returnIfUndone(url, credentials).catch(() => undefined);
      throw error;
    });
    try {
      if (ended.has(serial)) throw removed(url);
      await membership.obey(generation);
      if (generation < newest) throw outdated(url, generation, newest);
      newest = generation;
      for (const old of links.get()) if (old.generation < newest) old.wire.close();
      const serve: Dialling['answer'] = async (request, serving) => {
        if (request.name !== nodeCalls.brief.name) return answer(request, serving);
        const briefing = parseMessage(nodeCalls.brief.input, request.input, request.name);
        for (const one of briefing.endedSerials) ended.add(one);
        for (const other of links.get()) if (ended.has(other.serial)) other.wire.close();
        link.told = briefing.replicaUrls;
        dial(link.told);
        await membership.hear({ ...briefing, replicaUrls: [...dialled].filter(isWanted) }, ask);
        return {};
      };
      const broken = (cause: unknown) =>
        new AppError('DAEMON_UNREACHABLE', { message: `the connection to ${url} was closed`, cause });
      const link: Link = {
        url,
        generation,
        serial,
        told: null,
        wire: openWire(socket, { hasDialled: true, serve, broken }),
      };
      links.set([...links.get(), link]);
      logger.info({ url }, 'connected to a replica');
      logger.info({ url, err: (await raceAbort(link.wire.closed, signal)).cause }, 'disconnected from a replica');
    } finally {
      socket.destroy();
      links.set(links.get().filter((link) => link.url !== url));
    }
  };

  const keep = async (url: string): Promise<void> => {
    const backoff = createBackoff(AGAIN);
    const failures = createFailureLog(logger, `connection to ${url}`, clock);
    for (let inVain = 0; !signal.aborted && (inVain === 0 || isWanted(url)); ) {
      const beganMs = clock.monotonic();
      try {
        await hold(url);
        inVain = 0;
        if (clock.monotonic() - beganMs > AGAIN.maxMs) backoff.reset();
      } catch (error) {
        inVain += 1;
        // The first ones are those of any start. A replica that is starting or joining reports that itself.
        if (inVain > 10 && !signal.aborted && toAppError(error).code !== 'STARTING')
          failures.failed(error, inVain - 10);
      }
      await clock.sleep(inVain < EAGER_ATTEMPTS ? backoff.next() : PATIENT_MS, signal).catch(() => undefined);
    }
    dialled.delete(url);
  };
  const dial = (urls: readonly string[]): void => {
    for (const url of urls) {
      if (dialled.has(url)) continue;
      dialled.add(url);
      void keep(url);
    }
  };
  return { ask, dial, changes: (): AsyncIterable<unknown> => links.watch(signal) };
};

/** TLS options that accept the replicas of this cluster, but no removed member. */
const tlsFor = (url: string, { certPem, keyPem, trustPem, endedSerials = [] }: Credentials) => {
  const pinned = pinnedTlsOptions(trustPem);
  const checkServerIdentity = (host: string, certificate: PeerCertificate): Error | undefined =>
    pinned.checkServerIdentity(host, certificate) ??
    (endedSerials.includes(serialOf(certificate)) ? removed(url) : undefined);
  return { ...pinned, checkServerIdentity, cert: certPem, key: keyPem };
};

const askGeneration = async (url: string, credentials: Credentials, signal: AbortSignal) => {
  const client = createReplicaClient(tlsFor(url, credentials));
  try {
    return await client.call({ url, method: 'GET', path: NODE_GENERATION_PATH, schema: NodeGenerationSchema, signal });
  } finally {
    client.close();
  }
};

const connect = async (url: string, credentials: Credentials) => {
  const obeyed = credentials.generation;
  const tls = tlsFor(url, credentials);
  let generation = 0;
  let serial = '';
  const checkServerIdentity = (host: string, certificate: PeerCertificate): Error | undefined => {
    generation = unitIn(String(certificate.subject.OU))?.generation ?? 0;
    serial = serialOf(certificate);
    return (
      tls.checkServerIdentity(host, certificate) ??
      (generation < obeyed ? outdated(url, generation, obeyed) : undefined)
    );
  };
  const socket = await upgradeAt(url, {
    path: NODE_LINK_PATH,
    protocol: NODE_LINK_PROTOCOL,
    tls: { ...tls, checkServerIdentity },
  });
  socket.on('error', () => undefined);
  return { socket, generation, serial };
};

const removed = (url: string): AppError =>
  new AppError('CERTIFICATE_REVOKED', { message: `the replica at ${url} was removed from the cluster` });

const outdated = (url: string, its: number, obeyed: number): AppError =>
  new AppError('GENERATION_FENCED', {
    message: `the replica at ${url} is at generation ${its}, but this node has already connected to generation ${obeyed}`,
    hint: 'If the newer generation is permanently gone, rejoin this node to the cluster. Run "quorate node token create" to get the command.',
  });

/** Asks the replica that answered last; the next one when that fails, and beside it when it is slow. */
const createAsk = (
  { clock, signal: life }: Pick<AgentHere, 'clock' | 'signal'>,
  links: { readonly get: () => readonly Link[] },
): AgentHere['ask'] => {
  let favourite: Link | null = null;
  return async ({ name, output }, input, signal) => {
    const over = new AbortController();
    const alarm = createAlarm(signal, clock);
    const asking = new Set<Link>();
    const refused = new Set<Link>();
    const outcomes: (() => unknown)[] = [];
    const begin = async (link: Link): Promise<void> => {
      asking.add(link);
      try {
        const answer = await link.wire.request({ name, input }, { signal: over.signal });
        favourite = link;
        outcomes.unshift(() => answer);
      } catch (error) {
        refused.add(link);
        if (!PASSING.includes(toAppError(error).code)) outcomes.push(() => Promise.reject(error));
      }
      asking.delete(link);
      alarm.ring();
    };
    try {
      for (;;) {
        if (outcomes[0] !== undefined) return parseMessage(output, await outcomes[0](), `the response to ${name}`);
        signal.throwIfAborted();
        life.throwIfAborted();
        const open = links.get().filter((link) => !asking.has(link) && !refused.has(link));
        const next = open.find((link) => link === favourite) ?? open[0];
        if (next === undefined) refused.clear();
        else void begin(next);
        await alarm.sleep(next === undefined ? ASK_AGAIN_MS : HEDGE_MS);
      }
    } finally {
      over.abort();
    }
  };
};
