// Decides how a replica starts (resume, create a cluster, or join), based on its configuration and the files on disk.

import { AppError } from '@quorate/core/errors/app-error';
import { DATA_MISSING } from '@quorate/core/exit-reasons/exit-reasons';
import { shellCommand } from '@quorate/core/steps/advice';
import { DATA_CORRUPT_REASON } from '@quorate/etcd/start-failure';

/** The configuration and the state of the disk at startup, as collected by `observeBoot`. */
export type BootFacts = {
  readonly mode: 'single' | 'bootstrap' | 'join';
  readonly configuredName: string;
  readonly dataDir: string;
  readonly etcdDir: string;
  readonly caCertFile: string;
  readonly caKeyFile: string;
  readonly clusterKeyFile: string;
  /** Whether the etcd member directory contains a write-ahead log. */
  readonly hasWal: boolean;
  readonly identity: {
    readonly memberName: string;
    readonly joinId: string | null;
    readonly hasServed: boolean;
  } | null;
  readonly hasCaCert: boolean;
  readonly hasCaKey: boolean;
  readonly hasClusterKey: boolean;
  /** An unfinished join that `quorated join` or an earlier boot started, or null if there is none. */
  readonly pendingJoin: { readonly joinId: string; readonly name: string } | null;
};

/** The way in which a replica starts. */
export type BootPlan =
  /**
   * Start etcd with the existing data. `modeIgnored` is true if join mode is configured but the member never joined.
   */
  | { readonly kind: 'resume'; readonly modeIgnored: boolean }
  | { readonly kind: 'new-single' }
  | { readonly kind: 'new-bootstrap' }
  /** Start the join saga, or resume it where it stopped. */
  | { readonly kind: 'join' };

/**
 * Decides how a replica starts. A member with a write-ahead log always resumes, regardless of the configured mode. The
 * only exception is an explicitly requested join (`quorated join`) that has not installed its member yet, which takes
 * precedence over local data.
 *
 * @throws AppError `DATA_DIR_CORRUPT` if the identity file or the etcd data exists without the other.
 * @throws AppError `IDENTITY_MISMATCH` if the configured name differs from the name in the identity file.
 * @throws AppError `PARTIAL_JOIN` if files are left over from a join that cannot be resumed.
 * @throws AppError `CA_MISSING` if bootstrap mode is configured without the shared CA and cluster key.
 */
export const planBoot = (facts: BootFacts): BootPlan => {
  if (facts.pendingJoin !== null && facts.identity?.joinId !== facts.pendingJoin.joinId) return { kind: 'join' };
  if (facts.hasWal) return planResume(facts);
  // Missing data is a loss only if etcd has served before. A first start that failed before etcd wrote anything leaves
  // only an identity file, and is retried.
  if (facts.identity?.hasServed && facts.pendingJoin === null) throw dataMissingError(facts);
  if (facts.pendingJoin !== null) return { kind: 'join' };
  if (facts.mode === 'join') return planFirstJoin(facts);
  if (facts.mode === 'single') return { kind: 'new-single' };
  const missing = [
    ...(facts.hasCaCert ? [] : [facts.caCertFile]),
    ...(facts.hasCaKey ? [] : [facts.caKeyFile]),
    ...(facts.hasClusterKey ? [] : [facts.clusterKeyFile]),
  ];
  if (missing.length > 0)
    throw new AppError('CA_MISSING', {
      message: `bootstrap mode requires the shared cluster CA and cluster key, but these files are missing: ${missing.join(', ')}`,
      data: { missing },
    });
  return { kind: 'new-bootstrap' };
};

const planResume = (facts: BootFacts): BootPlan => {
  if (facts.identity === null)
    throw new AppError('DATA_DIR_CORRUPT', {
      message: `${facts.etcdDir} contains etcd data, but ${facts.dataDir}/identity.json is missing`,
      hint: 'Restore identity.json from a backup of this host, or move the data directory elsewhere and join this replica again.',
      data: { reason: DATA_CORRUPT_REASON },
    });
  // A finished join does not update the configured mode, so only a different name is an error.
  if (facts.identity.memberName !== facts.configuredName)
    throw new AppError('IDENTITY_MISMATCH', {
      message: `the data in ${facts.dataDir} belongs to member ${facts.identity.memberName}, but etcd.name is set to ${facts.configuredName}`,
    });
  return { kind: 'resume', modeIgnored: facts.mode === 'join' && facts.identity.joinId === null };
};

const dataMissingError = (facts: BootFacts): AppError =>
  new AppError('DATA_DIR_CORRUPT', {
    message: `${facts.dataDir}/identity.json identifies this host as member ${facts.identity?.memberName ?? ''}, but ${facts.etcdDir} contains no etcd data`,
    hint: `If the data is on another disk, mount that disk. The replica will then continue automatically. If the disk was replaced, move ${facts.dataDir} elsewhere, run ${shellCommand('cluster member remove')} on another replica, and join again. If etcd.data_dir was changed, revert the change.`,
    data: { reason: DATA_MISSING },
  });

const planFirstJoin = (facts: BootFacts): BootPlan => {
  if (!facts.hasCaCert) return { kind: 'join' };
  const found = [facts.caCertFile, ...(facts.hasCaKey ? [facts.caKeyFile] : [])];
  throw new AppError('PARTIAL_JOIN', {
    message: `partial join: found ${found.join(' and ')}, but no etcd data in ${facts.etcdDir} and no join that can be resumed`,
    hint: 'Run "quorated join …" again, which moves these files to the set-aside directory and starts over. Alternatively, delete the files manually.',
    data: { found },
  });
};
