/**
 * What one replica does while the CA of its cluster is replaced: it brings its own files to where the present phase wants them, says how far it is,
 * and restarts when it has the turn. Every turn looks anew, at the record and at the disk; so a replica that was killed anywhere goes on.
 */
import { type CaRotation, caTarget, isRotating, isSameTrust } from '@quorate/core/cluster/ca-rotation';
import { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import type { ClusterCa } from '@quorate/pki/api';
import { parseClusterCa } from '@quorate/pki/ca';
import { type CaFiles, readClusterCa, removeClusterCa, replaceClusterCa, writeClusterCa } from '@quorate/pki/ca-files';
import { addFormerCas, hasTrust, nextCaFiles, readTrust, writeTrust } from '@quorate/pki/ca-trust';
import type { CaRotationStore } from './ca-rotation-store';

export type OwnCaRotationDeps = {
  readonly store: Pick<CaRotationStore, 'get' | 'report'>;
  readonly files: CaFiles;
  readonly self: () => { readonly memberId: string; readonly name: string };
  readonly ca: () => ClusterCa;
  /** Fingerprints of the CAs that this run and its etcd began to trust. */
  readonly trusted: readonly string[];
  /** Fingerprint of the CA that this replica is about to begin a rotation with; null most of the time. */
  readonly beginning: () => string | null;
  /** The key of this CA from another voter; null when none gives it now. */
  readonly fetchKey: (fingerprint: string, signal: AbortSignal) => Promise<string | null>;
  /** The CA on disk is another one from now on: takes it up, and issues the certificates of this replica anew. */
  readonly takeUp: (ca: ClusterCa) => Promise<void>;
  /** Ends this run and begins another. */
  readonly restart: () => void;
  readonly failpoint: Failpoint;
  readonly logger: Pick<Logger, 'info'>;
};

/** One turn. Resolves to the rotation as it was read; null: there never was one. */
export const followCaRotation = async (deps: OwnCaRotationDeps, signal: AbortSignal): Promise<CaRotation | null> => {
  const rotation = (await deps.store.get({ serializable: true, signal }))?.value ?? null;
  if (rotation === null || !isRotating(rotation)) {
    await tidy(deps, signal);
    return rotation;
  }
  const target = caTarget(rotation);
  if (target.needsNewKey) await holdNewCa(deps, rotation, signal);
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
    holdsNewKey: (await waiting(deps, rotation)) !== null,
  };
  await deps.store.report(report, { signal });
  deps.failpoint(`ca-rotation:${rotation.phase}`);
  if (rotation.turn !== memberId || isSameTrust(report.trusts, target.trusts) || !isSameTrust(willTrust, target.trusts))
    return rotation;
  deps.logger.info(
    { phase: rotation.phase, trusts: target.trusts },
    'restarting to load the updated list of trusted CAs',
  );
  deps.restart();
  return rotation;
};

/** The new CA with its key, where it waits or where it is in use already; null when the key is not here. */
const waiting = async (
  { files, ca }: Pick<OwnCaRotationDeps, 'files' | 'ca'>,
  { to }: CaRotation,
): Promise<ClusterCa | null> => {
  if (ca().fingerprint === to.fingerprint) return ca().keyPem === null ? null : ca();
  // What was cut off while it was written is fetched again.
  const found = await readClusterCa(nextCaFiles(files.certFile)).catch(() => null);
  return found?.fingerprint === to.fingerprint && found.keyPem !== null ? found : null;
};

/** For another voter: the key of the CA with this fingerprint, in use or waiting; null when it is not here. */
export const readCaKey = async (
  { files, ca }: Pick<OwnCaRotationDeps, 'files' | 'ca'>,
  fingerprint: string,
): Promise<string | null> => {
  if (ca().fingerprint === fingerprint) return ca().keyPem;
  const found = await readClusterCa(nextCaFiles(files.certFile)).catch(() => null);
  return found?.fingerprint === fingerprint ? found.keyPem : null;
};

const holdNewCa = async (deps: OwnCaRotationDeps, rotation: CaRotation, signal: AbortSignal): Promise<void> => {
  if ((await waiting(deps, rotation)) !== null) return;
  const keyPem = await deps.fetchKey(rotation.to.fingerprint, signal);
  if (keyPem === null) return;
  await writeClusterCa(nextCaFiles(deps.files.certFile), parseClusterCa({ certPem: rotation.to.certPem, keyPem }));
};

const prepareTrust = async ({ files, ca }: OwnCaRotationDeps, rotation: CaRotation): Promise<void> => {
  const { trusts } = caTarget(rotation);
  const pems = [rotation.from, rotation.to]
    .filter(({ fingerprint }) => trusts.includes(fingerprint))
    .map(({ certPem }) => certPem);
  // One CA alone is that of this replica. Until it is, both have to stay.
  if (pems.length > 1) return writeTrust(files.certFile, pems);
  if (trusts.includes(ca().fingerprint)) await writeTrust(files.certFile, null);
};

/** Only ever towards the new CA: nothing is taken back once certificates of it may be about. */
const changeIssuer = async (deps: OwnCaRotationDeps, rotation: CaRotation): Promise<void> => {
  const next = await waiting(deps, rotation);
  if (next === null || caTarget(rotation).issuer !== next.fingerprint) return;
  // Nobody may be shown a certificate that somebody does not trust; the plan sees to it, and so does this.
  if (!deps.trusted.includes(next.fingerprint))
    throw new AppError('CONFLICT', { message: 'this replica does not trust the new CA until it restarts' });
  await addFormerCas(deps.files.certFile, [rotation.from.fingerprint]);
  await replaceClusterCa(deps.files, next);
  deps.failpoint('ca-rotation:replaced');
  await deps.takeUp(next);
  deps.logger.info(
    { from: rotation.from.fingerprint, to: next.fingerprint },
    'switched to certificates issued by the new CA',
  );
};

/** Nothing is under way: what a rotation left on disk goes. */
const tidy = async ({ files, store, beginning }: OwnCaRotationDeps, signal: AbortSignal): Promise<void> => {
  const waitingFiles = nextCaFiles(files.certFile);
  if (
    beginning() !== null ||
    !((await hasTrust(files.certFile)) || (await readFileIfExists(waitingFiles.keyFile)) !== null)
  )
    return;
  // This member may not have heard yet of what was begun elsewhere, or here by an earlier run.
  const now = await store.get({ signal });
  if (beginning() !== null || isRotating(now?.value ?? null)) return;
  await writeTrust(files.certFile, null);
  await removeClusterCa(waitingFiles);
};
