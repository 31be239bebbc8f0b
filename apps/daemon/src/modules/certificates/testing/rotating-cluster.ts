// A fake cluster for CA rotation tests. It runs the real rotation code, but no listeners and no etcd per replica.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { CaRotation } from '@quorate/core/cluster/ca-rotation';
import type { EtcdClient } from '@quorate/etcd/api';
import { silentLogger } from '@quorate/kit/logger';
import { type CaFiles, readClusterCa, writeClusterCa } from '@quorate/pki/ca-files';
import { type CaTrust, readTrust } from '@quorate/pki/ca-trust';
import type { ClusterCa } from '@quorate/pki/types';
import { createManualOperations } from '../../../platform/operations/testing/manual-operations';
import { type CaRotationMember, createCaRotation } from '../ca-rotation';
import { readCaKey, reconcileCaRotation } from '../ca-rotation-replica';
import { createCaRotationStore } from '../ca-rotation-store';
import { createCaStore } from '../ca-store';

const NEVER = new AbortController().signal;

/** A fake replica that has only CA files on disk and the CA state in memory. */
export type RotatingReplica = {
  readonly id: string;
  readonly name: string;
  readonly files: CaFiles;
  readonly ca: () => ClusterCa;
  /** Returns the fingerprints of the CAs that the current run trusts. */
  readonly trusts: () => readonly string[];
  /** Returns the fingerprint of the CA that issued the replica's certificates. */
  readonly issuer: () => string;
  readonly isUp: () => boolean;
  readonly restarts: () => number;
  /** Runs one iteration of the replica's loop. If the failpoint throws, the replica is down until `start` is called. */
  readonly step: () => Promise<void>;
  readonly start: () => Promise<void>;
  readonly kill: () => void;
};

/** The fake replicas, the leader's rotation coordinator, and the stores that tests inspect. */
export type RotatingCluster = ReturnType<typeof createManualOperations> & {
  readonly replicas: readonly RotatingReplica[];
  readonly coordinator: ReturnType<typeof createCaRotation>;
  readonly store: ReturnType<typeof createCaRotationStore>;
  readonly caStore: ReturnType<typeof createCaStore>;
  readonly joins: { count: number };
  readonly remove: () => Promise<void>;
};

type Options = {
  /** Pregenerated CAs of one cluster, in the order of use. Generating a CA is slow. */
  readonly cas: readonly ClusterCa[];
  readonly failpoint?: (replica: string, name: string) => void;
};

/**
 * Creates fake replicas that share one real etcd and start with the same CA, each in its own directory. The first
 * replica is the leader.
 */
export const createRotatingCluster = async (
  etcd: EtcdClient,
  names: readonly string[],
  { cas, failpoint }: Options,
): Promise<RotatingCluster> => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-rotating-'));
  const [initialCa, ...spareCas] = cas;
  if (initialCa === undefined) throw new Error('a cluster needs a CA');
  const store = createCaRotationStore(etcd);
  const caStore = createCaStore(etcd);
  await caStore.create({
    v: 1,
    certPem: initialCa.certPem,
    fingerprint: initialCa.fingerprint,
    clusterId: initialCa.clusterId,
  });
  const replicas: RotatingReplica[] = [];
  const engine = createManualOperations(etcd);
  const joins = { count: 0 };
  const members = () => replicas.map(toMember);

  const shared = {
    dir,
    initialCa,
    store,
    replicas,
    failpoint,
    findOpen: (): Promise<CaRotation | null> => coordinator.findOpen({}),
    startingFingerprint: (): string | null => coordinator.startingFingerprint(),
  };

  for (const [index, name] of names.entries()) replicas.push(await createReplica(shared, name, index));
  const [leader] = replicas;
  if (leader === undefined) throw new Error('a cluster needs a replica');
  const coordinator = createCaRotation({
    store,
    certFile: leader.files.certFile,
    ca: leader.ca,
    members,
    joins: () => joins.count,
    createCa: async () => {
      const next = spareCas.shift();
      if (next === undefined) throw new Error('no CA is left');
      return next;
    },
    operations: engine.operations,
    follow: async () => undefined,
  });
  return {
    ...engine,
    replicas,
    coordinator,
    store,
    caStore,
    joins,
    remove: () => rm(dir, { recursive: true, force: true }),
  };
};

type SharedState = Pick<Options, 'failpoint'> &
  Pick<RotatingCluster, 'store' | 'replicas'> & {
    readonly dir: string;
    readonly initialCa: ClusterCa;
    readonly findOpen: () => Promise<CaRotation | null>;
    readonly startingFingerprint: () => string | null;
  };

const createReplica = async (shared: SharedState, name: string, index: number): Promise<RotatingReplica> => {
  const { dir, initialCa, store, replicas, failpoint } = shared;
  const files = {
    certFile: join(dir, name, 'ca', 'cluster-ca.crt'),
    keyFile: join(dir, name, 'ca', 'cluster-ca.key'),
  };
  await writeClusterCa(files, initialCa);
  let ca = initialCa;
  let issuer = initialCa.fingerprint;
  let trust: CaTrust | null = null;
  let restarts = -1;
  const start = async () => {
    const caOnDisk = await readClusterCa(files);
    if (caOnDisk === null) throw new Error(`${name} has no CA`);
    ca = caOnDisk;
    trust = await readTrust(files.certFile, ca);
    // A real replica reissues its certificates at startup if they come from another CA.
    issuer = ca.fingerprint;
    restarts += 1;
  };
  const kill = () => {
    trust = null;
  };
  const id = String(index + 1);
  const step = async () => {
    if (trust === null) return;
    let wantsRestart = false;
    try {
      await reconcileCaRotation(
        {
          store,
          files,
          self: () => ({ memberId: id, name }),
          ca: () => ca,
          findOpen: shared.findOpen,
          trusted: trust.fingerprints,
          startingFingerprint: () => (index === 0 ? shared.startingFingerprint() : null),
          fetchKey: async (fingerprint) => {
            for (const other of replicas) {
              const key = other.id !== id && other.isUp() ? await readCaKey(other, fingerprint) : null;
              if (key !== null) return key;
            }
            return null;
          },
          activateCa: async (next) => {
            ca = next;
            issuer = next.fingerprint;
          },
          restart: () => {
            wantsRestart = true;
          },
          failpoint: (point) => failpoint?.(name, point),
          logger: silentLogger,
        },
        await shared.findOpen(),
        NEVER,
      );
    } catch (error) {
      if (!(error instanceof Error) || error.message !== 'killed') throw error;
      kill();
    }
    if (wantsRestart && trust !== null) await start();
  };
  await start();
  return {
    id,
    name,
    files,
    ca: () => ca,
    trusts: () => trust?.fingerprints ?? [],
    issuer: () => issuer,
    isUp: () => trust !== null,
    restarts: () => restarts,
    step,
    start,
    kill,
  };
};

const toMember = ({ id, name, isUp }: RotatingReplica): CaRotationMember => {
  const isFirst = id === '1';
  return { id, name, isReady: isUp(), isLeader: isFirst, isVoter: true };
};
