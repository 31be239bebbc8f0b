import { DATA_AWAY } from '@quorate/core/endings/endings';
import { AppError } from '@quorate/core/errors/app-error';
import { DATA_DAMAGED } from '@quorate/etcd/start-failure';

/** What a boot finds on disk, and what the configuration asks for. */
export type BootFacts = {
  readonly mode: 'single' | 'bootstrap' | 'join';
  readonly configuredName: string;
  readonly dataDir: string;
  readonly etcdDir: string;
  readonly caCertFile: string;
  readonly caKeyFile: string;
  readonly clusterKeyFile: string;
  /** The etcd member directory holds a write-ahead log. */
  readonly hasWal: boolean;
  readonly identity: {
    readonly memberName: string;
    readonly joinId: string | null;
    readonly hasServed: boolean;
  } | null;
  readonly hasCaCert: boolean;
  readonly hasCaKey: boolean;
  readonly hasClusterKey: boolean;
  /** A join that `quorated join` or an earlier boot began and that has not ended; null when there is none. */
  readonly pendingJoin: { readonly joinId: string; readonly name: string } | null;
};

export type BootPlan =
  /** Start etcd on the data that is here; `modeIgnored` when the configuration asks for something else. */
  | { readonly kind: 'resume'; readonly modeIgnored: boolean }
  | { readonly kind: 'new-single' }
  | { readonly kind: 'new-bootstrap' }
  /** Run the join saga, new or where it stopped. */
  | { readonly kind: 'join' };

/**
 * Decides how a replica starts. A member with a write-ahead log always resumes, whatever the mode says; only a join that was asked for
 * explicitly (`quorated join`) and has not installed its member yet goes before local data.
 *
 * Throws DATA_DIR_CORRUPT (identity and data disagree), IDENTITY_MISMATCH (another name is configured), PARTIAL_JOIN (files of a join that
 * nobody can continue), CA_MISSING (bootstrap without the shared CA and cluster key).
 */
export const planBoot = (facts: BootFacts): BootPlan => {
  if (facts.pendingJoin !== null && facts.identity?.joinId !== facts.pendingJoin.joinId) return { kind: 'join' };
  if (facts.hasWal) return planResume(facts);
  // A first start that failed before etcd wrote anything left an identity and nothing to lose: it is begun again.
  if (facts.identity?.hasServed && facts.pendingJoin === null) throw lostData(facts);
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
      data: { reason: DATA_DAMAGED },
    });
  // A finished join leaves the mode as it was written; only a name that differs is a contradiction.
  if (facts.identity.memberName !== facts.configuredName)
    throw new AppError('IDENTITY_MISMATCH', {
      message: `the data in ${facts.dataDir} belongs to member ${facts.identity.memberName}, but etcd.name is set to ${facts.configuredName}`,
    });
  return { kind: 'resume', modeIgnored: facts.mode === 'join' && facts.identity.joinId === null };
};

const lostData = (facts: BootFacts): AppError =>
  new AppError('DATA_DIR_CORRUPT', {
    message: `${facts.dataDir}/identity.json identifies this host as member ${facts.identity?.memberName ?? ''}, but ${facts.etcdDir} contains no etcd data`,
    hint: `If the data is on another disk, mount that disk. The replica will then continue automatically. If the disk was replaced, move ${facts.dataDir} elsewhere, run "quorate cluster member remove" on another replica, and join again. If etcd.data_dir was changed, revert the change.`,
    data: { reason: DATA_AWAY },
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
