// Converts jobs, VM changes and cluster operations to the rows of the task list.

import type { CaRotationStatus } from '@quorate/core/api/ca-rotation';
import { describeHostOperation, describeHostProgress, type HostOperation } from '@quorate/core/api/host-operations';
import type { RestoreStatus } from '@quorate/core/api/restore';
import type { Task } from '@quorate/core/api/tasks';
import type { VmSummary } from '@quorate/core/api/vm-summary';
import type { JoinProgress } from '@quorate/core/cluster/join-saga';
import type { BuiltInKind } from '@quorate/core/jobs/built-in-kinds';
import { vmPagePath } from '../../../components/compute-components';
import { describeJoin, hasFailedChecks } from '../../../components/describe-join';
import { hostPagePath } from '../../../components/host-link';
import { isRestoreFinished } from '../../../features/restore/describe-restore';
import { describeFailedJob, describeRunningJob } from '../../../features/vms/describe-vm';

/** One row of the task list. */
export type TaskItem = {
  /** Identifies the row. A new failure of the same operation has another key, so that it is shown again. */
  readonly key: string;
  readonly title: string;
  readonly isFailed: boolean;
  /** `href` is null if the subject does not exist, such as a VM whose creation has failed. */
  readonly subject: { readonly name: string; readonly href: string | null } | null;
  /** What the operation is doing or waiting for, or why it failed. */
  readonly detail: string | null;
  readonly percent?: number | null;
  /** When the operation started or failed, in ISO 8601 format. */
  readonly at?: string;
  readonly job?: Pick<Task, 'id' | 'canCancel'>;
};

const RESTORE_FAILURE_AGE_MS = 7 * 86_400_000;
const REPOSITORIES = { name: 'Backup repositories', href: '/vm-backups?tab=repositories' };
const SITE = { name: 'Site recovery', href: '/vm-backups?tab=site' };
const CLUSTER_BACKUPS = { name: 'Cluster backups', href: '/backups' };
const REPLICAS = { name: 'Replicas', href: '/replicas' };
const VM_BACKUPS = { name: 'VM backups', href: '/vm-backups' };

type Labels = readonly [inProgress: string, infinitive: string, defaultSubject?: TaskItem['subject']];

/** The labels of the kinds that `describeRunningJob` does not know. A kind without labels is shown by its name. */
const LABELS: Readonly<Record<string, Labels>> = {
  'maintenance.compact': ['Compacting the database', 'compact the database', REPLICAS],
  'maintenance.defragment': ['Defragmenting the database', 'defragment the database', REPLICAS],
  'backup.snapshot': ['Backing up the cluster', 'back up the cluster', CLUSTER_BACKUPS],
  'backup.verify': ['Verifying a cluster backup', 'verify a cluster backup', CLUSTER_BACKUPS],
  'backup.fetch': ['Fetching a cluster backup', 'fetch a cluster backup', CLUSTER_BACKUPS],
  'host.replace': ['Setting up the new host', 'set up the new host'],
  'backup.site-upload': ['Uploading site recovery data', 'upload site recovery data', SITE],
  'backup.site-restore': ['Restoring the site', 'restore the site', SITE],
  'host.network': ['Changing the network of a host', 'change the network of a host', { name: 'Hosts', href: '/hosts' }],
  'host.storage': ['Setting up replicated storage', 'set up replicated storage', { name: 'Storage', href: '/storage' }],
  'storage-pool.scan': ['Scanning the pool', 'scan the pool'],
  'image.import': ['Importing the image', 'import the image'],
  'image.fetch': ['Downloading the image', 'download the image'],
  'image.copy': ['Copying the image', 'copy the image'],
  'image.delete': ['Deleting the image', 'delete the image'],
  'vm.backup-policy': ['Running the backup policy', 'run the backup policy', VM_BACKUPS],
  'vm.backup': ['Backing up', 'back up the VM', VM_BACKUPS],
  'vm.backup-verify': ['Verifying a backup', 'verify a backup', VM_BACKUPS],
  'vm.backup-copy': ['Copying a backup', 'copy a backup', VM_BACKUPS],
  'vm.backup-delete': ['Deleting a backup', 'delete a backup', VM_BACKUPS],
  'vm.backup-scan': ['Scanning for backups', 'scan for backups', REPOSITORIES],
  'vm.backup-check': ['Checking a repository', 'check a repository', REPOSITORIES],
  'vm.backup-scrub': ['Scrubbing a repository', 'scrub a repository', REPOSITORIES],
  'vm.backup-prune': ['Pruning a repository', 'prune a repository', REPOSITORIES],
  'vm.backup-change-password': ['Changing a repository password', 'change a repository password', REPOSITORIES],
  'vm.restore-copy': ['Copying disks from the backup', 'copy the disks from the backup'],
} satisfies Partial<Record<BuiltInKind | 'vm.restore-copy', Labels>>;

/** The kinds whose subject is removed again if the job fails. */
const CREATING_KINDS = ['vm.create', 'vm.clone', 'vm.import', 'vm.restore', 'image.import'];

const SUBJECT_PATHS = {
  vm: (name: string) => vmPagePath(name),
  image: () => '/images',
  pool: (name: string) => `/storage?name=${encodeURIComponent(name)}`,
  policy: () => '/vm-backups?tab=policies',
  replica: (name: string) => hostPagePath(name, 'replica'),
} as const;

const getTitle = (kind: string, isFailed: boolean): string => {
  const labels = LABELS[kind];
  if (labels === undefined) return isFailed ? describeFailedJob(kind) : describeRunningJob(kind);
  return isFailed ? `Failed to ${labels[1]}` : labels[0];
};

const describeActiveJob = ({ phase, isUndoing, reason, waitsFor, progress }: Task): string | null => {
  if (isUndoing) return 'Undoing the changes';
  if (phase === 'running') return progress?.message || null;
  if (phase === 'retrying') return `Waiting to retry: ${reason ?? 'the last attempt failed'}`;
  if (phase === 'scheduled') return 'Waiting for another job';
  return waitsFor === null ? 'Queued' : `Waiting for ${waitsFor}`;
};

/** Returns the row of an unfinished, failed or quarantined job. */
export const toJobItem = (task: Task): TaskItem => {
  const { id, kind, phase, subject, endedAt } = task;
  const isFailed = phase === 'failed' || phase === 'quarantined';
  const isGone = isFailed && CREATING_KINDS.includes(kind);
  return {
    key: isFailed ? `${id}/${endedAt}` : id,
    title: getTitle(kind, isFailed),
    isFailed,
    subject: subject
      ? { name: subject.name, href: isGone ? null : SUBJECT_PATHS[subject.type](subject.name) }
      : (LABELS[kind]?.[2] ?? null),
    detail: isFailed ? task.reason : describeActiveJob(task),
    percent: task.progress?.percent ?? null,
    at: endedAt ?? task.createdAt,
    job: task,
  };
};

/** Returns the row of a VM operation that has no job. */
export const toVmItem = ({ id, name, kind, isFailed, percent, detail }: VmSummary['tasks'][number]): TaskItem => ({
  key: `${kind}/${id}`,
  title: getTitle(kind, isFailed),
  isFailed,
  subject: { name, href: vmPagePath(name) },
  detail,
  percent,
});

/** Returns the row of a join, or no row once the replica is a voter. */
export const toJoinItems = (join: JoinProgress): TaskItem[] => {
  if (join.phase === 'promoted') return [];
  const isFailed = join.phase === 'undone' || hasFailedChecks(join);
  const title = isFailed ? 'Failed to join the cluster' : 'Joining the cluster';
  const subject = { name: join.name, href: REPLICAS.href };
  const detail = join.stallReason ?? describeJoin(join);
  return [{ key: `join/${join.joinId}`, title, isFailed, subject, detail, percent: join.percent, at: join.startedAt }];
};

/** Returns the row of an unfinished maintenance, reboot or update of hosts. */
export const toHostItems = (operation?: HostOperation | null): TaskItem[] => {
  const host = operation?.hosts.find(({ state }) => state === 'current');
  if (!operation || host === undefined) return [];
  const { id, state, step, failure, startedAt } = operation;
  const title = describeHostOperation(operation).replace(/\.$/, '');
  const subject = { name: host.name, href: '/hosts' };
  const detail = failure?.message ?? describeHostProgress(operation, host);
  return [
    {
      key: `hosts/${id}/${host.name}/${failure && step}`,
      title,
      isFailed: state === 'failed',
      subject,
      detail,
      at: startedAt,
    },
  ];
};

/** Returns the row of an unfinished rotation of the CA or the cluster key. */
export const toRotationItems = (
  title: string,
  rotation?: Pick<CaRotationStatus, 'id' | 'now' | 'startedAt'> | null,
): TaskItem[] => {
  if (!rotation?.now) return [];
  const subject = { name: 'Certificates', href: '/certificates' };
  return [
    { key: `${title}/${rotation.id}`, title, isFailed: false, subject, detail: rotation.now, at: rotation.startedAt },
  ];
};

/** Returns the row of a cluster restore that is unfinished, or that was aborted in the last 7 days. */
export const toRestoreItems = (restore: RestoreStatus | null | undefined, nowMs: number): TaskItem[] => {
  if (!restore) return [];
  const { id, kind, phase, reason, steps, startedAt } = restore;
  const isFailed = phase === 'aborted' || phase === 'failed';
  if (phase === 'aborted' ? nowMs - Date.parse(startedAt) > RESTORE_FAILURE_AGE_MS : isRestoreFinished(restore))
    return [];
  const [inProgress, failed] =
    kind === 'undo'
      ? ['Undoing the cluster restore', 'Failed to undo the cluster restore']
      : ['Restoring the cluster', 'Failed to restore the cluster'];
  const detail = reason ?? steps.at(-1)?.text ?? null;
  const title = isFailed ? failed : inProgress;
  return [{ key: `restore/${id}/${phase}`, title, isFailed, subject: CLUSTER_BACKUPS, detail, at: startedAt }];
};
