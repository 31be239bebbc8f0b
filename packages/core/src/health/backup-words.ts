/** The words of the conditions about backups. Part of the catalogue. */
import type { Retention } from '../backup/retention';
import { formatDuration } from '../config/duration';
import type { KitProblem } from '../recovery/kit';
import type { Condition } from './condition';
import { list } from './list';
import { ago } from './spans';

type Failing = { readonly name: string; readonly message: string; readonly hint?: string | undefined; readonly failuresInRow: number; readonly agoMs: number };

export type BackupFacts = {
  BACKUP_FAILING: Failing;
  /** `ageMs` null: there is no verified one. */
  BACKUP_STALE: { readonly ageMs: number | null; readonly targetAgeMs: number };
  /** `name`: the replica that alone has the newest one. `isAlone`: there is no other. */
  BACKUP_ON_ONE_DISK: { readonly name: string; readonly isAlone: boolean };
  BACKUP_ON_GONE_HOSTS: { readonly names: readonly string[] };
  /** `kept`: as before a restore; `wanted`: what the rules that came back with the data would keep. */
  BACKUP_RETENTION_HELD: { readonly kept: Retention; readonly wanted: Retention };
  RECOVERY_KIT_MISSING: Record<string, never>;
  RECOVERY_KIT_OUTDATED: { readonly problem: Exclude<KitProblem, 'never'> };
  BACKUP_OFF_SITE_FAILING: Failing & { readonly place: string };
  BACKUP_PING_FAILING: Failing;
  BACKUP_COPY_BEHIND: { readonly place: string; readonly lagMs: number; readonly problem: string | null };
};

export const aboutBackups = {
  BACKUP_FAILING: ({ name, message, hint, failuresInRow, agoMs }) => ({
    severity: 'warning',
    title: `Backups on ${name} fail.`,
    why: 'What changes from now on is in no backup, until one succeeds. It is tried again by itself, ever more seldom.',
    evidence: `${message}; ${timesFailed(failuresInRow)}, last ${ago(agoMs)}`,
    remedy: `${hint ?? 'Run "quorate backup status" to see the cause and its fix.'} Afterwards, run "quorate backup create --replica ${name}" to test the fix.`,
    subject: name,
  }),
  BACKUP_STALE: ({ ageMs, targetAgeMs }) => ({
    severity: 'warning',
    title: ageMs === null ? 'There is no verified backup.' : 'The newest verified backup is older than it should be.',
    why: 'After the loss of the cluster everything since then would be lost.',
    evidence: `${ageMs === null ? 'none was verified' : `the newest is ${formatDuration(roughly(ageMs))} old`}; one should be at most ${formatDuration(targetAgeMs)} old`,
    remedy:
      'See "quorate backup status": whether they are taken, whether their verification fails; and "quorate backup policy show": whether the interval is shorter than the target age.',
    subject: null,
  }),
  BACKUP_ON_ONE_DISK: ({ name, isAlone }) => ({
    severity: isAlone ? 'info' : 'warning',
    title: `The newest backups lie only on the disk of ${name} that they protect.`,
    why: 'When that disk is lost, the data and their backups are lost together.',
    evidence: `no other replica, other disk or object store has had a verified copy for a while`,
    remedy: isAlone
      ? 'Name an object store or a directory on another disk: page Backups, "Edit policy", or "quorate backup policy set --dir /mnt/backups"; or add a replica, which then keeps copies.'
      : 'Have the others pull copies: "quorate backup policy set --copies yes". If they do already, "quorate backup status" says why none arrives.',
    subject: name,
  }),
  BACKUP_ON_GONE_HOSTS: ({ names }) => ({
    severity: 'warning',
    title: 'The newest verified backups are on hosts that are gone.',
    why: `${list(names)} ${names.length === 1 ? 'is a member' : 'are members'} no more: what lies on their disks helps nobody here.`,
    evidence: `no replica of the cluster has a verified backup as new as theirs`,
    remedy: 'Take one now: "quorate backup create". Once it is verified, theirs are forgotten.',
    subject: null,
  }),
  BACKUP_RETENTION_HELD: ({ kept, wanted }) => ({
    severity: 'warning',
    title: 'More backups are kept than the policy says, until you decide.',
    why: 'The policy came back with the restored data, and keeps less than what was in force before. Going by it would delete backups that may be needed now.',
    evidence: `in force before the restore: ${retentionWords(kept)}; the policy now: ${retentionWords(wanted)}`,
    remedy: `Keep as many: "quorate backup policy set ${retentionFlags(kept)}". Or go back to fewer, which deletes the others: "quorate backup policy set ${retentionFlags(wanted)}".`,
    subject: null,
  }),
  RECOVERY_KIT_MISSING: () => ({
    severity: 'warning',
    title: 'There is no recovery kit.',
    why: 'If every host is lost, no backup can be restored without the CA and the cluster key, and no backup holds them.',
    evidence: 'none was ever made',
    remedy: 'Make one and keep it apart from the backups: page Certificates, or "quorate recovery-kit create".',
    subject: null,
  }),
  RECOVERY_KIT_OUTDATED: ({ problem }) => ({
    severity: 'warning',
    title: 'The newest recovery kit is too old.',
    why: 'If every host is lost, it does not open the backups that are taken now.',
    evidence: problem === 'older-ca' ? 'the CA of the cluster was replaced after it was made' : 'the cluster key was replaced after it was made',
    remedy: 'Make another one and keep it apart from the backups: page Certificates, or "quorate recovery-kit create".',
    subject: null,
  }),
  BACKUP_OFF_SITE_FAILING: ({ name, place, message, hint, failuresInRow, agoMs }) => ({
    severity: 'warning',
    title: `Copies of backups do not get from ${name} to ${place}.`,
    why: 'Backups themselves go on. What is taken from now on lies on the hosts of the cluster alone, until this works again; it is tried again by itself.',
    evidence: `${message}; ${timesFailed(failuresInRow)}, last ${ago(agoMs)}`,
    remedy: `${hint ?? 'Check the object store and the workers.backup.s3 settings.'} "quorate backup policy show" shows where each setting is defined.`,
    subject: name,
  }),
  BACKUP_PING_FAILING: ({ name, message, failuresInRow, agoMs }) => ({
    severity: 'warning',
    title: `Nobody hears from ${name} that backups succeed.`,
    why: 'Backups themselves go on. Whoever waits for a sign of life at ping_url will soon believe that they do not.',
    evidence: `${message}; ${timesFailed(failuresInRow)}, last ${ago(agoMs)}`,
    remedy: `See that ping_url is right ("quorate backup policy show" says where it is from), and that its host can be reached from ${name}. It is tried again by itself.`,
    subject: name,
  }),
  BACKUP_COPY_BEHIND: ({ place, lagMs, problem }) => ({
    severity: 'warning',
    title: `The continuous copy in ${place} is behind.`,
    why: 'If all replicas were lost now, more than the last seconds would be lost with them. It catches up by itself as soon as it can.',
    evidence: `it lacks the last ${formatDuration(Math.round(lagMs / 1_000) * 1_000)}: ${problem ?? 'the changes get there more slowly than they are made'}`,
    remedy:
      problem === null
        ? `Check the network bandwidth to ${place}. The upload is slower than the rate of changes.`
        : 'Run "quorate backup status". If uploads fail, fix the workers.backup.s3 settings. If the object store has no backup yet, run "quorate backup create".',
    subject: null,
  }),
} satisfies { [Code in keyof BackupFacts]: (facts: BackupFacts[Code]) => Omit<Condition, 'code'> };

const FLAGS = { newest: 'retention', hourly: 'keep-hourly', daily: 'keep-daily', weekly: 'keep-weekly', monthly: 'keep-monthly' } as const satisfies Record<
  keyof Retention,
  string
>;
const TIERS = Object.keys(FLAGS) as (keyof Retention)[];

/** "60 newest, 14 daily". */
const retentionWords = (retention: Retention): string =>
  TIERS.filter((tier) => tier === 'newest' || retention[tier] > 0)
    .map((tier) => `${retention[tier]} ${tier}`)
    .join(', ');
const retentionFlags = (retention: Retention): string => TIERS.map((tier) => `--${FLAGS[tier]} ${retention[tier]}`).join(' ');

/** To the minute. */
const roughly = (ms: number): number => Math.max(1, Math.floor(ms / 60_000)) * 60_000;
const timesFailed = (inRow: number): string => (inRow === 1 ? 'failed once' : `failed ${inRow} times in a row`);
