// The health checks about the etcd database, and the disks and files of the replicas.

import { type Disk, evaluateDisk } from '../../cluster/disk';
import { advice, shellCommand, step } from '../../steps/advice';
import { formatBytes, pluralize } from '../../text/format';
import { type CheckMessages, defineCheck } from '../declaration';
import { formatList } from '../format-list';
import { formatCoarseDuration } from '../format-time';
import { type HealthView, memberLabel, selfName } from '../health-view';
import { toPart, toSymptom } from '../parts';

/** The number of free inodes is mentioned only if it is below this limit. */
const FEW_INODES = 10_000;
/** The fraction of the quota above which the database size is critical. */
const DATABASE_CRITICAL_RATIO = 0.95;
/** A database that uses this fraction of its quota causes a warning. */
export const DATABASE_WARN_RATIO = 0.8;
/** A database that is forecast to be full within this time causes a warning even below `DATABASE_WARN_RATIO`. */
const DATABASE_WARN_FULL_MS = 3 * 86_400_000;
/** Below this fraction of the quota, the forecast is ignored, because early growth says little about the trend. */
const DATABASE_FORECAST_RATIO = 0.3;

export const databaseChecks = {
  /**
   * `fullInMs` is the time until the database is full at the current growth rate, or null if it is unknown or the
   * database is not growing.
   */
  DATABASE_NEARLY_FULL: defineCheck<{
    readonly name: string;
    readonly sizeBytes: number;
    readonly quotaBytes: number;
    readonly fullInMs: number | null;
  }>({
    guide: 'troubleshooting/full-or-corrupt-database',
    example: { name: 'quorate-1', sizeBytes: 9, quotaBytes: 10, fullInMs: null },
    find: ({ members, quotaBytes, fullInMs, isNearUserLimit }) =>
      members.flatMap((member) => {
        const { dbSizeBytes: sizeBytes } = member;
        if (sizeBytes === null) return [];
        // Only the local growth rate is known. Replicated data grows at the same rate on all members.
        const localFullInMs = member.isSelf ? fullInMs : null;
        const willBeFullSoon =
          localFullInMs !== null &&
          localFullInMs <= DATABASE_WARN_FULL_MS &&
          sizeBytes >= DATABASE_FORECAST_RATIO * quotaBytes;
        const isNearlyFull = sizeBytes >= DATABASE_WARN_RATIO * quotaBytes || (member.isSelf && isNearUserLimit);
        return isNearlyFull || willBeFullSoon
          ? [{ name: memberLabel(member), sizeBytes, quotaBytes, fullInMs: localFullInMs }]
          : [];
      }),
    describe: ({ name, sizeBytes, quotaBytes, fullInMs }) => ({
      severity: sizeBytes >= DATABASE_CRITICAL_RATIO * quotaBytes ? 'critical' : 'warning',
      title:
        fullInMs === null
          ? `The database on ${name} is nearly full.`
          : `The database on ${name} is expected to be full in ${formatCoarseDuration(fullInMs)}.`,
      impact: 'When the database reaches its quota, the cluster will reject all writes.',
      evidence: `${formatBytes(sizeBytes)} of ${formatBytes(quotaBytes)} used (${Math.floor((100 * sizeBytes) / quotaBytes)}%)${fullInMs === null ? '' : `; full in ${formatCoarseDuration(fullInMs)} at the current growth rate`}`,
      remedy: advice`Run ${step('defragment-database')} to see what uses the space and to reclaim unused space. If that is not enough, delete unneeded data, or raise etcd.quota_backend_bytes on every control plane host and restart quorateds one at a time.`,
      subject: name,
    }),
  }),
  ALARM_NOSPACE: defineCheck<{ readonly message: string }>({
    guide: 'troubleshooting/full-or-corrupt-database#recover-from-a-full-database',
    example: { message: 'm' },
    find: (view) => findAlarm(view, 'NOSPACE'),
    describe: ({ message }) => ({
      severity: 'critical',
      title: 'The database is full, so only reads and deletes are accepted.',
      impact:
        'An etcd member reached its quota and raised the NOSPACE alarm. The alarm blocks writes on the whole cluster until it is disarmed.',
      evidence: message,
      remedy: advice`Run ${step('defragment-database')} to compact and defragment every member and disarm the alarm. If the database is still too large, the command temporarily adds some space. Then delete the largest items that the command lists, or raise etcd.quota_backend_bytes.`,
    }),
  }),
  DISK_UNHEALTHY: defineCheck<{ readonly name: string; readonly disk: Disk }>({
    guide: 'troubleshooting/full-or-corrupt-database#fix-a-full-or-read-only-disk',
    example: {
      name: 'quorate-1',
      disk: {
        use: 'data',
        path: '/var/lib/quorate',
        totalBytes: 20_000_000_000,
        freeBytes: 500_000_000,
        freeFiles: null,
        isReadOnly: false,
        fullInMs: null,
      },
    },
    find: ({ disks }) => disks.filter(({ disk }) => disk.isHung || evaluateDisk(disk) !== 'fine'),
    // The disk of the backups, and a disk that still has space, do not stop the host.
    about: ({ subject, severity }) => ({
      part: toPart(severity === 'critical' ? 'system-disk' : 'disk-space', subject),
      isDirect: true,
    }),
    describe: ({ name, disk }) => {
      if (disk.isHung) return describeHungDisk(name, disk);
      const { use, path, freeBytes, totalBytes, freeFiles, fullInMs } = disk;
      const verdict = evaluateDisk(disk);
      const space = `${formatBytes(freeBytes)} of ${formatBytes(totalBytes)} free`;
      const inodes = freeFiles !== null && freeFiles < FEW_INODES ? `, ${pluralize(freeFiles, 'inode')} free` : '';
      const forecast = fullInMs === null ? '' : `; full in ${formatHours(fullInMs)} at the current growth rate`;
      return {
        severity: (verdict === 'full' || disk.isReadOnly) && use === 'data' ? 'critical' : 'warning',
        title: `The ${use === 'data' ? 'system' : 'backup'} disk on ${name} is ${verdict.replace('nearly-', 'nearly ')}.`,
        impact:
          use === 'data'
            ? 'etcd stops when it cannot write to disk, which reduces failure tolerance by one.'
            : 'Backups fail when they cannot be written to the disk.',
        evidence: disk.isReadOnly ? `${path} is on a read-only file system` : `${path}: ${space}${inodes}${forecast}`,
        remedy: disk.isReadOnly
          ? `Run "dmesg" on ${name} to check for disk errors, then remount the file system read-write. The host recovers automatically.`
          : advice`Free up disk space on ${name}, or enlarge the disk. ${use === 'data' ? 'etcd restarts automatically.' : advice`Deleted backups keep their space until you run "quorated backup purge --cluster" there. To keep fewer backups, first run ${step('edit-cluster-backup-policy', null, '--retention N')}. If workers.backup.retention is set in the configuration file, change it there.`}`,
        subject: name,
      };
    },
  }),
  MEMBER_CORRUPT: defineCheck<HealthView['corrupt'][number] | { readonly message: string }>({
    guide: 'troubleshooting/full-or-corrupt-database#rebuild-a-member-with-inconsistent-data',
    example: {
      name: 'quorate-1',
      revision: '9',
      hash: '00000001',
      majorityHash: '00000002',
      majority: ['quorate-0', 'quorate-2'],
    },
    find: (view) => [...findAlarm(view, 'CORRUPT'), ...view.corrupt],
    about: ({ subject }) =>
      subject ? { part: toPart('replica', subject), isDirect: true } : toSymptom('corruption', null),
    describe: (facts) => {
      if ('message' in facts)
        return {
          severity: 'critical',
          title: 'etcd detected data corruption on a member.',
          impact:
            'The data hashes of the members differ, so etcd raised the CORRUPT alarm and rejects all writes. Reads still work, but may return corrupt data.',
          evidence: facts.message,
          remedy: `Identify the corrupt member, and run ${shellCommand('cluster member rebuild NAME')} on another host.`,
        };
      const { name, revision, hash, majorityHash, majority } = facts;
      return {
        severity: 'critical',
        title: `The data on ${name} is corrupt, and its etcd was stopped.`,
        impact:
          'The database of this host differs from the majority, so etcd would have returned wrong values. The other hosts keep running, with failure tolerance reduced by one.',
        evidence: `at revision ${revision}, the hash is ${hash} on ${name} but ${majorityHash} on ${formatList(majority)}`,
        remedy: `Check the disk and memory of the host. Then run ${shellCommand(`cluster member rebuild ${name}`)} on another host. The command removes the member, moves its data to the set-aside directory and joins it again.`,
        subject: name,
      };
    },
  }),
  FILES_UNDER_REPLICATED: defineCheck<{
    readonly name: string;
    readonly files: readonly { readonly file: string; readonly reason: string }[];
  }>({
    guide: 'guides/key-value-store#troubleshoot-files',
    example: { name: 'quorate-1', files: [{ file: 'debian.iso', reason: 'w' }] },
    find: (view) => (view.missingFiles?.length ? [{ name: selfName(view), files: view.missingFiles }] : []),
    about: ({ subject }) => toSymptom('files', subject, toPart('voters')),
    describe: ({ name, files }) => ({
      severity: 'warning',
      title: `${name} cannot replicate ${files.length === 1 ? 'a file' : `${files.length} files`}.`,
      impact: 'The affected files have fewer copies than intended, and backups do not include file contents.',
      evidence: files
        .slice(0, 3)
        .map(({ file, reason }) => `${file}: ${reason}`)
        .join('; '),
      remedy: advice`Run ${step('list-files')} to see which hosts store the files. Free up disk space, start a host that has a copy, or upload the files again. Do not remove any host until this is resolved.`,
      subject: name,
    }),
  }),
  RECORD_UNREADABLE: defineCheck<{ readonly keys: readonly string[] }>({
    guide: 'guides/upgrade',
    example: { keys: ['a', 'b', 'c', 'd', 'e', 'f', 'g'] },
    find: ({ unreadableKeys: keys }) => (keys.length > 0 ? [{ keys }] : []),
    describe: ({ keys }) => ({
      severity: 'warning',
      title: 'Some stored records have an invalid format.',
      impact: 'Quorate ignores these records. They were written by a different version or edited manually.',
      evidence: formatList(keys),
      remedy:
        'Upgrade all control plane hosts to the same version. If the problem persists, report it as a bug and include the listed keys.',
    }),
  }),
};

const formatHours = (ms: number): string => `${Math.max(1, Math.round(ms / 3_600_000))} h`;

/** etcd formats an alarm as "memberID:<decimal id> alarm:NOSPACE". */
const findAlarm = ({ etcdErrors }: HealthView, alarm: string) =>
  etcdErrors
    .filter((text) => text.includes(`alarm:${alarm}`))
    .slice(0, 1)
    .map((text) => ({ message: text.trim() }));

const describeHungDisk = (name: string, { use, path }: Disk): CheckMessages => ({
  severity: use === 'data' ? 'critical' : 'warning',
  title: `The ${use === 'data' ? 'system' : 'backup'} disk of ${name} does not respond.`,
  impact: 'The host is running, but every service that uses the disk waits for it.',
  evidence: `writes to ${path} do not finish`,
  remedy: `Check the disk and its controller on the console of ${name}, and replace the disk or the host if it has failed.`,
  subject: name,
});
