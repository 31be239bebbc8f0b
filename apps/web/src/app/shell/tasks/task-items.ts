// Decides how the task log shows a task.

import { getCurrentStep, TASK_DEFAULTS, type Task } from '@quorate/core/api/tasks';
import type { JoinProgress } from '@quorate/core/cluster/join-saga';
import { vmPagePath } from '../../../components/compute-components';
import { describeJoin, hasFailedChecks } from '../../../components/describe-join';
import { hostPagePath } from '../../../components/host-link';
import { pageLink } from '../../../lib/page-link';

type Link = { readonly name: string; readonly href: string | null };

const REPLICAS = { name: 'Control plane', href: pageLink('/control-plane') };

/** The page of a task without a subject, by the first pattern that matches its kind. */
const DEFAULT_LINKS: readonly (readonly [RegExp, Link])[] = [
  [/^(maintenance|database)\./, REPLICAS],
  [/^(ca|cluster-key)\./, { name: 'Certificates', href: pageLink('/certificates') }],
  [/^(host\.|cluster\.shutdown)/, { name: 'Hosts', href: pageLink('/hosts') }],
  [/^storage\./, { name: 'Storage', href: pageLink('/storage') }],
  [/^backup\.site-/, { name: 'Site recovery', href: pageLink('/recovery') }],
  [/^(backup|cluster)\./, { name: 'Cluster backups', href: pageLink('/backups') }],
  [
    /^vm\.backup-(scan|check|scrub|prune|change-password)/,
    { name: 'Backup repositories', href: pageLink('/backups', { tab: 'destinations' }) },
  ],
  [/^vm\.backup/, { name: 'VM backups', href: pageLink('/backups') }],
];

/** The kinds whose subject is removed again if the job fails. */
const CREATING_KINDS = ['vm.create', 'vm.clone', 'vm.import', 'vm.restore', 'image.import'];

const SUBJECT_PATHS = {
  vm: (name: string) => vmPagePath(name),
  image: () => pageLink('/images'),
  pool: (name: string) => pageLink('/storage', { name }),
  policy: () => pageLink('/backups', { tab: 'policies' }),
  project: () => pageLink('/vms'),
  replica: (name: string) => hostPagePath(name),
  host: (name: string) => hostPagePath(name),
} as const;

/** Returns what a task works on. `href` is null if that does not exist, such as a VM whose creation has failed. */
export const getTaskLink = ({ kind, state, subject }: Task): Link | null => {
  if (subject === null) return DEFAULT_LINKS.find(([pattern]) => pattern.test(kind))?.[1] ?? null;
  if (kind === 'cluster.join') return { ...REPLICAS, name: subject.name };
  const isGone =
    state === 'failed' ? CREATING_KINDS.includes(kind) : state === 'succeeded' && /^(vm|image)\.delete$/.test(kind);
  return { name: subject.name, href: isGone ? null : SUBJECT_PATHS[subject.type](subject.name) };
};

/** Returns true for a task that needs attention. */
export const isFailed = ({ state }: Task): boolean =>
  state === 'failed' || state === 'stopped' || state === 'interrupted';

/** Identifies a failure. A new failure of the same task has another key, so that it is shown again. */
export const getFailureKey = (task: Task): string => `${task.id}/${task.endedAt ?? getCurrentStep(task)?.name}`;

/** Returns the task of a join, or none once the replica is a voter. Joins are part of the live cluster status. */
export const toJoinTasks = (join: JoinProgress): Task[] => {
  if (join.phase === 'promoted') return [];
  const hasFailed = join.phase === 'undone' || hasFailedChecks(join);
  return [
    {
      ...TASK_DEFAULTS,
      id: join.joinId,
      type: 'operation',
      kind: 'cluster.join',
      title: hasFailed ? 'Failed to join the cluster' : 'Joining the cluster',
      subject: { type: 'replica', name: join.name },
      state: hasFailed ? 'failed' : 'running',
      detail: join.stallReason ?? describeJoin(join),
      percent: join.percent,
      startedAt: join.startedAt,
    },
  ];
};
