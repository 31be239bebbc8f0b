/**
 * Runs the joining host's preflight checks and requests the cluster's checks. This does not consume the token, and only
 * creates a reservation that expires automatically. Both `quorated join` and the daemon's startup use it.
 */

import { mkdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { JoinCheck } from '@quorate/core/cluster/join-saga';
import { failCheck, passCheck } from '@quorate/core/join/check-result';
import {
  type Dial,
  type DiskSpace,
  evaluateClock,
  evaluateDial,
  evaluateFreeSpace,
  evaluateFsync,
  evaluateRoundTrip,
  getJoinSpaceBytes,
  PREPARE_TIMEOUT_MS,
} from '@quorate/core/join/checks';
import { type Joiner, type PrepareResponse, PrepareResponseSchema } from '@quorate/core/join/wire';
import { parseEndpointUrl, parsePeerUrl } from '@quorate/host/addresses';
import { dialBack, listenNonce } from '@quorate/host/dial-back';
import { freeBytes, isSameFileSystem, measureFsync, nearestDirectory } from '@quorate/host/disk';
import { measureTcpRtt } from '@quorate/host/rtt';
import { ignoreMissing } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { findGuestPause } from '../../../platform/spare-space';
import { etcdMemberDir } from './install';
import type { JoiningHost } from './joining-host';
import { readPushedJoin } from './pushed-join';
import type { ClusterSession, JoinTicket } from './request-admission';

export type PreflightInput = {
  readonly session: ClusterSession;
  readonly ticket: Pick<JoinTicket, 'token'>;
  readonly joiner: Joiner;
  readonly host: JoiningHost;
  /** True if this host's daemon is running. The ports are then expected to be in use. */
  readonly isDaemonRunning?: boolean;
};

/** The results of the checks of both sides, and the cluster's response to the prepare request. */
export type PreflightResult = { readonly checks: readonly JoinCheck[]; readonly response: PrepareResponse };

const DIAL_TIMEOUT_MS = 2_000;

/**
 * Runs the checks of both sides. A failed check is returned, not thrown.
 *
 * @throws AppError if the cluster rejects the request itself, for example with `JOIN_TOKEN_INVALID`.
 */
export const runPreflight = async (
  deps: { readonly clock: Clock },
  input: PreflightInput,
  signal: AbortSignal,
): Promise<PreflightResult> => {
  const { session, host, joiner } = input;
  await mkdir(host.paths.dataDir, { recursive: true, mode: 0o700 });
  const disks = await findDisks(host);
  const fsync = await measureFsync(disks.etcd, { signal });
  const ports = await listenForDialBack(input);
  try {
    const sentMs = deps.clock.now();
    const startedAt = deps.clock.monotonic();
    const response = await session.client.call({
      url: session.url,
      method: 'POST',
      path: '/v1/cluster/join/prepare',
      body: {
        v: 1,
        token: input.ticket.token,
        joiner,
        dialBack: ports.nonces,
        arch: process.arch,
        sentAt: new Date(sentMs).toISOString(),
      },
      schema: PrepareResponseSchema,
      signal,
      timeoutMs: PREPARE_TIMEOUT_MS,
    });
    const tookMs = deps.clock.monotonic() - startedAt;
    const dials = await Promise.all(response.peerUrls.map((url) => dialPeer(url, signal)));
    const localChecks: JoinCheck[] = [
      await checkLocalData(host),
      ...ports.checks,
      evaluateClock({
        side: 'joiner',
        joinerMs: sentMs + tookMs / 2,
        clusterMs: Date.parse(response.serverTime),
        roundTripMs: tookMs,
      }),
      evaluateRoundTrip({ rttMs: await measureRoundTrip(session, signal), timers: response.timers }),
      evaluateFsync({ p99Ms: fsync.p99Ms, timers: response.timers, place: host.paths.etcdDir }),
      await checkFreeSpace(host, disks.all, response.dbSizeBytes),
      evaluateDial({ id: 'dial-peer', side: 'joiner', dials }),
    ];
    return { checks: [...response.checks, ...localChecks], response };
  } finally {
    await ports.close();
  }
};

/**
 * Returns the directory in which to measure fsync latency (`etcd`) and the directories that need free space (`all`).
 * The latency of the daemon's data directory does not matter, because it holds only a few small files.
 */
const findDisks = async ({
  paths,
}: JoiningHost): Promise<{ readonly etcd: string; readonly all: readonly string[] }> => {
  const etcd = await nearestDirectory(paths.etcdDir);
  return { etcd, all: (await isSameFileSystem(etcd, paths.dataDir)) ? [etcd] : [etcd, paths.dataDir] };
};

const measureSpace = (directories: readonly string[]): Promise<DiskSpace[]> =>
  Promise.all(directories.map(async (directory) => ({ place: directory, freeBytes: await freeBytes(directory) })));

const checkFreeSpace = async (
  { paths: { dataDir, etcdDir } }: JoiningHost,
  directories: readonly string[],
  dbSizeBytes: number,
): Promise<JoinCheck> => {
  const pushed = await readPushedJoin(dataDir);
  const write = { bytes: getJoinSpaceBytes(dbSizeBytes), action: 'the join' };
  return evaluateFreeSpace({
    places: await measureSpace(directories),
    dbSizeBytes,
    guestPause: await findGuestPause({ dataDir, etcdDataDir: etcdDir }, write),
    isRejoin: pushed?.phase === 'pending' && pushed.isRejoin === true,
  });
};

/** Checks that existing etcd data can be set aside. That is done with a rename, which cannot cross file systems. */
const checkLocalData = async ({ paths }: JoiningHost): Promise<JoinCheck> => {
  const common = { id: 'local-data', side: 'joiner' } as const;
  const memberDir = etcdMemberDir(paths);
  const [dataDirStat, memberDirStat] = await Promise.all([stat(paths.dataDir), stat(memberDir).catch(ignoreMissing)]);
  if (memberDirStat === null) return passCheck({ ...common, detail: 'this host has no existing etcd data' });
  if (memberDirStat.dev === dataDirStat.dev)
    return passCheck({
      ...common,
      detail: `the existing data in ${memberDir} will be moved to ${join(paths.dataDir, 'set-aside')}`,
    });
  return failCheck({
    ...common,
    detail: `the existing data in ${memberDir} cannot be moved to ${paths.dataDir}, which is on a different file system`,
    fix: `Stop quorated, move ${memberDir} to another location, and join again.`,
    code: 'JOIN_CHECK_FAILED',
  });
};

type DialBackListeners = {
  readonly nonces: { peerNonce: string | null; replicaNonce: string | null };
  readonly checks: readonly JoinCheck[];
  readonly close: () => Promise<void>;
};

/** Listens on both ports with a separate nonce each, so that the cluster can verify that it reaches this host. */
const listenForDialBack = async ({ host, isDaemonRunning = false }: PreflightInput): Promise<DialBackListeners> => {
  const peerNonce = randomHex(16);
  const replicaNonce = randomHex(16);
  const peerAddress = parsePeerUrl(host.urls.listenPeer);
  const peer = await listenNonce({ ...peerAddress, nonce: peerNonce });
  const replica = await listenNonce({ ...host.replicaAddress, nonce: replicaNonce });
  const evaluatePort = (id: 'listen-peer' | 'listen-replica', inUse: boolean, port: number): JoinCheck => {
    if (!inUse) return passCheck({ id, side: 'joiner', detail: `port ${port} is free on this host` });
    if (isDaemonRunning)
      return passCheck({ id, side: 'joiner', detail: `port ${port} is in use by quorated on this host, as expected` });
    return failCheck({
      id,
      side: 'joiner',
      detail: `port ${port} is in use by another process`,
      fix: `Find the process with "ss -ltnp sport = :${port}" and stop it.`,
      code: 'JOIN_CHECK_FAILED',
    });
  };
  return {
    nonces: { peerNonce: peer.inUse ? null : peerNonce, replicaNonce: replica.inUse ? null : replicaNonce },
    checks: [
      evaluatePort('listen-peer', peer.inUse, peerAddress.port),
      evaluatePort('listen-replica', replica.inUse, host.replicaAddress.port),
    ],
    close: async () => {
      for (const listener of [peer, replica]) if (!listener.inUse) await listener.close();
    },
  };
};

/**
 * Returns the round-trip time in milliseconds. The session's first measurement may be inflated, because this host was
 * busy with keys and files, so the function measures again and returns the lower value.
 */
const measureRoundTrip = async ({ url, rttMs }: ClusterSession, signal: AbortSignal): Promise<number> => {
  const measured = await measureTcpRtt({ ...parseEndpointUrl(url, 443), signal }).catch(() => null);
  return Math.min(rttMs, measured?.p50Ms ?? rttMs);
};

const dialPeer = async (url: string, signal: AbortSignal): Promise<Dial> => {
  const result = await dialBack({ ...parsePeerUrl(url), nonce: null, timeoutMs: DIAL_TIMEOUT_MS, signal });
  if (result.ok) return { target: url, result: { kind: 'ok', rttMs: result.rttMs } };
  return {
    target: url,
    result: result.reason === 'refused' ? { kind: 'refused' } : { kind: 'failed', reason: result.reason },
  };
};
