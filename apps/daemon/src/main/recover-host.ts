/** What "quorated recover" needs of this host: its report, what it sees of the others, and the hands that rebuild its member. */
import { readFile } from 'node:fs/promises';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { type OtherMember, planRecovery, type RecoveryPlan } from '@quorate/core/recovery/recovery-plan';
import { type SurvivorReport, SurvivorReportSchema } from '@quorate/core/recovery/survivor-report';
import { beginningOf, highest } from '@quorate/core/restore/revision-bump';
import { type lookAtWal, readWal } from '@quorate/etcd/wal';
import { findEtcdutl } from '@quorate/host/executable';
import type { ReplicaClient } from '@quorate/host/replica-client';
import { probeTcp } from '@quorate/host/tcp';
import { systemClock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import { readClusterCa } from '@quorate/pki/ca-files';
import { readTrust } from '@quorate/pki/ca-trust';
import type { ReplicaPaths } from '../config/paths';
import { type AskedJournal, type AskedRecovery, openAskedJournal } from '../modules/backup/recovery/asked';
import { settleAsked } from '../modules/backup/recovery/carry-out';
import { askGeneration } from '../modules/backup/recovery/fence';
import { latestOutlived } from '../modules/backup/recovery/quorum-life';
import type { RecoverDeps } from '../modules/backup/recovery/recover-member';
import { readRecoveryState } from '../modules/backup/recovery/recovery-state';
import { reportSurvivor } from '../modules/backup/recovery/survivor';
import { openJournal } from '../modules/backup/restore/journal';
import { openReplicaClient } from '../modules/cluster/certificates/keyring';
import { type CachedMember, readMemberCache } from '../modules/cluster/health/member-cache';
import { readIdentity, writeIdentity } from '../modules/cluster/supervisor/identity';
import { pkiDirOf } from '../modules/cluster/supervisor/prepare-member';
import { resolveHost } from './host';

const DIAL_MS = 1_500;

export type RecoverHost = { readonly config: Config; readonly paths: ReplicaPaths; readonly searchPath: string };

/** What this host holds. Reads only. `readLog`: a daemon is asked again and again, and has to answer within seconds; its rebuilding checks all in any case. */
export const reportHost = async (
  { paths }: RecoverHost,
  readLog: typeof lookAtWal = readWal,
): Promise<SurvivorReport> => {
  const [identity, wal, ca, members] = await Promise.all([
    readIdentity(paths.dataDir),
    readLog(paths.etcdDataDir),
    readClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile }),
    readMemberCache(paths.dataDir),
  ]);
  return reportSurvivor({
    identity,
    wal,
    hasCaKey: ca !== null && ca.keyPem !== null,
    members,
    nowMs: systemClock.now(),
  });
};

/** Compares this host with the reports of others and looks who still answers. Changes nothing. */
export const planHost = async (
  host: RecoverHost,
  reportFiles: readonly string[],
  signal: AbortSignal,
): Promise<RecoveryPlan> => {
  const [own, reports, others, state] = await Promise.all([
    reportHost(host),
    Promise.all(reportFiles.map(readReport)),
    lookAtOthers(host, signal),
    readRecoveryState(host.paths.dataDir),
  ]);
  return planRecovery({
    own,
    reports,
    others,
    usedGeneration: Math.max(state?.toGeneration ?? 0, await latestOutlived(host.paths.dataDir)),
  });
};

/** Throws INVALID_INPUT. */
const readReport = async (file: string): Promise<SurvivorReport> => {
  const text = await readFile(file, 'utf8').catch((cause: unknown) => {
    throw new AppError('INVALID_INPUT', { message: `--report: cannot read ${file}`, cause });
  });
  try {
    return SurvivorReportSchema.parse(JSON.parse(text));
  } catch (cause) {
    throw new AppError('INVALID_INPUT', {
      message: `--report: ${file} is not a recovery report`,
      hint: 'Create the report by running "quorated recover report --json" on that host.',
      cause,
    });
  }
};

/** Who of the others answers, and as which generation. */
export const lookAtOthers = async ({ config, paths }: RecoverHost, signal: AbortSignal): Promise<OtherMember[]> => {
  const others = (await readMemberCache(paths.dataDir)).filter(({ name }) => name !== config.etcd.name);
  const ca = await readClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile });
  // Without a usable certificate only the ports are looked at.
  const client = ca === null ? null : await openClient(paths, ca);
  try {
    return await Promise.all(others.map((other) => lookAt(other, { client, clusterId: ca?.clusterId ?? '', signal })));
  } finally {
    client?.close();
  }
};

const openClient = async (paths: ReplicaPaths, ca: Parameters<typeof readTrust>[1]): Promise<ReplicaClient | null> => {
  try {
    // Both, while one CA replaces the other.
    const { pem } = await readTrust(paths.caCertFile, ca);
    return openReplicaClient(pkiDirOf(paths.dataDir), { certPem: pem });
  } catch {
    return null;
  }
};

type Looking = {
  readonly client: Pick<ReplicaClient, 'call'> | null;
  readonly clusterId: string;
  readonly signal: AbortSignal;
};

/** What another member shows of itself: its ports, and its generation. */
export const lookAt = async (
  { id, name, peerUrls, replicaUrl }: CachedMember,
  { client, clusterId, signal }: Looking,
): Promise<OtherMember> => {
  const urls = [...peerUrls, ...(replicaUrl === null ? [] : [replicaUrl])];
  const [answers, generation] = await Promise.all([
    Promise.all(urls.map(async (url) => ({ url, isThere: await accepts(url, signal) }))),
    client === null || replicaUrl === null
      ? null
      : askGeneration({ client, clusterId }, replicaUrl, signal).then((answer) => answer?.generation ?? null),
  ]);
  return { id, name, generation, answersAt: answers.filter(({ isThere }) => isThere).map(({ url }) => url) };
};

const accepts = async (url: string, signal: AbortSignal): Promise<boolean> => {
  const { hostname, port } = new URL(url);
  return (
    await probeTcp({
      host: hostname.replace(/^\[|\]$/g, ''),
      port: Number(port),
      timeoutMs: DIAL_MS,
      readBytes: 0,
      signal,
    })
  ).ok;
};

type Done = {
  readonly kind: AskedRecovery['kind'];
  readonly wish: Omit<AskedRecovery['wish'], 'losses'> & { readonly losses: readonly string[] };
};

/** What a command did is told by the next start, as what was asked of the running daemon is. */
export const keepDone = async ({ paths }: RecoverHost, { kind, wish }: Done): Promise<void> => {
  const journal = await openAskedJournal({ dataDir: paths.dataDir, clock: systemClock, failpoint: () => undefined });
  const by = { kind: 'admin-socket' as const, name: 'root', id: null, role: 'admin', from: 'this host', requestId: '' };
  const { memberName, peerUrl, clusterToken, fromGeneration, toGeneration, losses } = wish;
  await journal.keep({
    kind,
    by,
    wish: { memberName, peerUrl, clusterToken, fromGeneration, toGeneration, losses: [...losses] },
  });
};

/** Where the revisions of the newest restore or recovery of this host began: the data that are here lie far below, if that was taken back. What is damaged tells nothing. */
export const reachedHere = async (dataDir: string): Promise<bigint> => {
  const [journal, recovery] = await Promise.all([
    openJournal({ dataDir, clock: systemClock, failpoint: () => undefined }).catch(() => null),
    readRecoveryState(dataDir).catch(() => null),
  ]);
  return highest([beginningOf(journal?.current()?.operation), BigInt(recovery?.firstRevision ?? 0)]);
};

/** The generation and the first revision of the newest recovery of this host that produced data, even if it was undone. */
export const recoveredHere = async (
  dataDir: string,
): Promise<{ generation: number; firstRevision: string } | undefined> => {
  const state = await readRecoveryState(dataDir).catch(() => null);
  return state?.firstRevision === undefined
    ? undefined
    : { generation: state.toGeneration, firstRevision: state.firstRevision };
};

export type Hands = {
  readonly failpoint: Failpoint;
  readonly report: (line: string) => void;
  readonly signal: AbortSignal;
};

/** Throws ETCD_NOT_FOUND when etcd or etcdutl is missing. */
export const recoverDeps = async (
  host: RecoverHost,
  hands: Hands,
): Promise<RecoverDeps & { readonly peerUrl: string }> => {
  const { config, paths, searchPath } = host;
  const { binary, urls } = await resolveHost(config, { paths, searchPath, peers: [] }, hands.signal);
  const identity = await readIdentity(paths.dataDir);
  const { clusterId } = identity ??
    (await readClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile })) ?? { clusterId: '' };
  return {
    ...hands,
    etcd: binary,
    etcdutl: await findEtcdutl(binary, searchPath),
    searchPath,
    clock: systemClock,
    paths: { dataDir: paths.dataDir, etcdDir: paths.etcdDataDir, pkiDir: pkiDirOf(paths.dataDir) },
    peerUrl: urls.peer,
    reached: await reachedHere(paths.dataDir),
    writeIdentity: (generation) =>
      writeIdentity(paths.dataDir, {
        v: 1,
        clusterId,
        memberName: config.etcd.name,
        generation,
        generationSinceMs: systemClock.now(),
        peerUrl: urls.peer,
        joinId: null,
        hasServed: true,
      }),
  };
};

/** Before anything looks at etcd's data: goes on with a recovery that was asked for. Throws RECOVERY_UNFINISHED for one that a command began. */
export const settleRecovery = (
  host: RecoverHost,
  journal: AskedJournal,
  { report, ...hands }: Hands,
): Promise<void> => {
  const tell = (line: string): void => {
    report(line);
    void journal.note(line).catch(() => undefined);
  };
  return settleAsked(journal, {
    dataDir: host.paths.dataDir,
    hands: () => recoverDeps(host, { ...hands, report: tell }),
  });
};
