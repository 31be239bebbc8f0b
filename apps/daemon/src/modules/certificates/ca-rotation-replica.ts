/**
 * Applies a CA rotation on one replica: updates the local files for the current phase, reports progress, and restarts
 * the replica when the leader tells it to. Each iteration rereads the disk, so a replica that is killed
 * at any point can continue.
 */
import { type CaRotation, caTarget, isSameTrust } from '@quorate/core/cluster/ca-rotation';
import { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import { parseClusterCa } from '@quorate/pki/ca';
import { type CaFiles, readClusterCa, removeClusterCa, replaceClusterCa, writeClusterCa } from '@quorate/pki/ca-files';
import { addFormerCas, hasTrustFile, nextCaFiles, readTrust, writeTrust } from '@quorate/pki/ca-trust';
import type { ClusterCa } from '@quorate/pki/types';
import type { CaRotationStore } from './ca-rotation-store';

export type ReplicaCaRotationDeps = {
  readonly store: Pick<CaRotationStore, 'report'>;
  /** Reads the open rotation linearizably. */
  readonly findOpen: (read: { readonly signal: AbortSignal }) => Promise<CaRotation | null>;
  readonly files: CaFiles;
  readonly self: () => { readonly memberId: string; readonly name: string };
  readonly ca: () => ClusterCa;
  /** The fingerprints of the CAs that this run and its etcd have trusted since startup. */
  readonly trusted: readonly string[];
  /** Returns the fingerprint of the CA for which this replica is starting a rotation, or null. */
  readonly startingFingerprint: () => string | null;
  /** Fetches the private key of this CA from another voter. Resolves to null if no voter provides it. */
  readonly fetchKey: (fingerprint: string, signal: AbortSignal) => Promise<string | null>;
  /** Loads a CA that has replaced the one on disk, and reissues this replica's certificates. */
  readonly activateCa: (ca: ClusterCa) => Promise<void>;
  /** Ends the current run of the replica and starts a new one. */
  readonly restart: () => void;
  readonly failpoint: Failpoint;
  readonly logger: Pick<Logger, 'info'>;
};

/** Runs one iteration of the open rotation on this replica. Without one, it deletes what a rotation has left on disk. */
export const reconcileCaRotation = async (
  deps: ReplicaCaRotationDeps,
  rotation: CaRotation | null,
  signal: AbortSignal,
): Promise<void> => {
  if (rotation === null) return cleanUp(deps, signal);
  const target = caTarget(rotation);
  if (target.needsNewKey) await fetchNewCa(deps, rotation, signal);
  await prepareTrust(deps, rotation);
  if (deps.ca().fingerprint !== target.issuer) await changeIssuer(deps, rotation);
  const { memberId, name } = deps.self();
  const willTrust = (await readTrust(deps.files.certFile, deps.ca())).fingerprints;
  const report = {
    v: 1 as const,
    rotationId: rotation.id,
    memberId,
    name,
    trusts: [...deps.trusted],
    willTrust: [...willTrust],
    issuer: deps.ca().fingerprint,
    hasNewKey: (await readNewCa(deps, rotation)) !== null,
  };
  await deps.store.report(report, { signal });
  deps.failpoint(`ca-rotation:${rotation.phase}`);
  if (
    rotation.restartingId !== memberId ||
    isSameTrust(report.trusts, target.trusts) ||
    !isSameTrust(willTrust, target.trusts)
  )
    return;
  deps.logger.info(
    { phase: rotation.phase, trusts: target.trusts },
    'restarting to load the updated list of trusted CAs',
  );
  deps.restart();
};

/**
 * Returns the new CA with its key, whether it is staged or already active, or null if this replica does not have the
 * key.
 */
const readNewCa = async (
  { files, ca }: Pick<ReplicaCaRotationDeps, 'files' | 'ca'>,
  { to }: CaRotation,
): Promise<ClusterCa | null> => {
  if (ca().fingerprint === to.fingerprint) return ca().keyPem === null ? null : ca();
  // Partly written files count as missing, so the key is fetched again.
  const staged = await readClusterCa(nextCaFiles(files.certFile)).catch(() => null);
  return staged?.fingerprint === to.fingerprint && staged.keyPem !== null ? staged : null;
};

/**
 * Returns the private key of the active or staged CA with this fingerprint, for another voter, or null if this replica
 * does not have it.
 */
export const readCaKey = async (
  { files, ca }: Pick<ReplicaCaRotationDeps, 'files' | 'ca'>,
  fingerprint: string,
): Promise<string | null> => {
  if (ca().fingerprint === fingerprint) return ca().keyPem;
  const staged = await readClusterCa(nextCaFiles(files.certFile)).catch(() => null);
  return staged?.fingerprint === fingerprint ? staged.keyPem : null;
};

const fetchNewCa = async (deps: ReplicaCaRotationDeps, rotation: CaRotation, signal: AbortSignal): Promise<void> => {
  if ((await readNewCa(deps, rotation)) !== null) return;
  const keyPem = await deps.fetchKey(rotation.to.fingerprint, signal);
  if (keyPem === null) return;
  await writeClusterCa(nextCaFiles(deps.files.certFile), parseClusterCa({ certPem: rotation.to.certPem, keyPem }));
};

const prepareTrust = async ({ files, ca }: ReplicaCaRotationDeps, rotation: CaRotation): Promise<void> => {
  const { trusts } = caTarget(rotation);
  const pems = [rotation.from, rotation.to]
    .filter(({ fingerprint }) => trusts.includes(fingerprint))
    .map(({ certPem }) => certPem);
  // The file must include the replica's own CA. It stays until the rotation has ended, even if it lists no other CA,
  // because an etcd that crashes restarts with the same command line.
  if (trusts.includes(ca().fingerprint)) await writeTrust(files.certFile, pems);
};

/**
 * Switches this replica to the new CA. There is no way back, because a rotation cannot be canceled once certificates
 * from the new CA may be in use.
 */
const changeIssuer = async (deps: ReplicaCaRotationDeps, rotation: CaRotation): Promise<void> => {
  const next = await readNewCa(deps, rotation);
  if (next === null || caTarget(rotation).issuer !== next.fingerprint) return;
  // No replica may present a certificate that another one does not trust. The planner guarantees this, and this check
  // is a safeguard.
  if (!deps.trusted.includes(next.fingerprint))
    throw new AppError('CONFLICT', { message: 'this host does not trust the new CA until it restarts' });
  await addFormerCas(deps.files.certFile, [rotation.from.fingerprint]);
  await replaceClusterCa(deps.files, next);
  deps.failpoint('ca-rotation:replaced');
  await deps.activateCa(next);
  deps.logger.info(
    { from: rotation.from.fingerprint, to: next.fingerprint },
    'switched to certificates issued by the new CA',
  );
};

/** Deletes the trust file and the staged CA that a rotation left on disk, if no rotation is in progress. */
const cleanUp = async (
  { ca, files, findOpen, startingFingerprint, trusted }: ReplicaCaRotationDeps,
  signal: AbortSignal,
): Promise<void> => {
  const stagedFiles = nextCaFiles(files.certFile);
  if (
    startingFingerprint() !== null ||
    !((await hasTrustFile(files.certFile)) || (await readFileIfExists(stagedFiles.keyFile)) !== null)
  )
    return;
  // A rotation may have started since the caller's read.
  if ((await findOpen({ signal })) !== null || startingFingerprint() !== null) return;
  // After an interrupted rotation, the command line of the running etcd still names the trust file.
  if (trusted.length === 1) await writeTrust(files.certFile, null);
  else if ((await readTrust(files.certFile, ca())).fingerprints.length > 1)
    await writeTrust(files.certFile, [ca().certPem]);
  await removeClusterCa(stagedFiles);
};
