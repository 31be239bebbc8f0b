/** Describes the changes of a restore for people. The dashboard imports this file, so it must not load zod. */
import { advice, step, type Wording } from '../../steps/advice';
import { pluralize } from '../../text/format';
import type { ChangeSummary, RestoreChange, RestoreReview } from './review';

const MAX_NAMED_NODES = 10;
const ACTIONS = {
  added: 'returns',
  changed: 'changes',
  removed: 'is removed',
  adopted: 'follows its host',
  revoked: 'stays revoked',
  kept: 'keeps its current state',
} as const satisfies Record<RestoreChange['action'], string>;
const KIND_LABELS: Readonly<Record<string, string>> = {
  'access/api-tokens': 'API token',
  'access/credentials': 'Sign-in of',
  'access/groups': 'Group',
  'access/users': 'User',
  'alerts/channels': 'Alert channel',
  'compute/catalogs': 'Image catalog',
  'compute/devices': 'Device',
  'compute/load-balancers': 'Load balancer',
  'compute/networks': 'Network',
  'compute/pools': 'Storage pool',
  'compute/projects': 'Project',
  'compute/security-groups': 'Security group',
  'compute/ssh-keys': 'SSH keys of',
  'compute/vm-backup-policies': 'VM backup policy',
  'compute/vms': 'VM',
  'join-tokens': 'Join token',
  'revoked-certificates': 'Certificate',
  schedules: 'Schedule',
};
/** The kinds of which a review lists at most one change. */
const SINGLE_RECORDS: Readonly<Record<string, string>> = {
  'acme/settings': 'ACME certificate',
  'acme/uploaded': 'Uploaded certificate',
  'backups/policy': 'Cluster backup policy',
  jobs: 'Queue of webhooks and commands',
  'settings/cluster': 'Cluster configuration',
};

/** What does not happen while the cluster is on hold. */
export const HOLD_EFFECTS =
  'VMs keep running with their current network rules, but no VM fails over. No schedule, webhook or command runs, and only administrators can change anything.';

/** Returns true if the cluster stays on hold after the restore until an administrator accepts the review. */
export const needsAcceptance = ({ newerState, counts }: ChangeSummary): boolean =>
  newerState !== 'known' || counts.decisions > 0;

/** Returns one sentence with the number of changes of each sort. */
export const describeChangeCounts = ({ counts, newerState }: ChangeSummary): string => {
  if (counts.total === 0)
    return newerState === 'known' ? 'No VM, rule or credential differs.' : 'No differences can be listed.';
  const decisions = `${counts.decisions} ${counts.decisions === 1 ? 'needs' : 'need'} a decision`;
  const revoked = `${counts.revoked} ${counts.revoked === 1 ? 'stays' : 'stay'} revoked`;
  return `${pluralize(counts.total, 'difference')}, of which ${decisions} and ${revoked}.`;
};

const CHECK_ADVICE =
  'Check the users, project members, tokens, passkeys, SSH keys and hosts, and revoke again what must not have access. Then check the project limits, network rules, schedules, alert channels and settings.';
const NEWER_STATE_WARNINGS = {
  known: [],
  partial: [
    'The newest known state comes from one host, which may have missed the latest writes. Revocations and rules that this host did not receive are unknown, and are not listed.',
    CHECK_ADVICE,
  ],
  lost: [
    'The state after the backup is lost. Newer rules are unknown, and the network rules of the backup replace those of the hosts when the hold ends. Newer revocations stay in force only if they were read from the object store, and are then listed. Otherwise, the list has all accounts and API tokens, and accepting the review confirms them. Until then, the API tokens are suspended.',
    CHECK_ADVICE,
  ],
} as const satisfies Record<ChangeSummary['newerState'], readonly string[]>;

/** Returns what an administrator must know in addition to the list, one paragraph each. */
export const listReviewWarnings = ({ newerState, hasAdministrator }: ChangeSummary): readonly string[] => [
  ...NEWER_STATE_WARNINGS[newerState],
  ...(hasAdministrator
    ? []
    : [
        'The restore leaves no enabled administrator. To create one, run "quorated init --user NAME" as root on any host.',
      ]),
];

/** Says what the hold is waiting for and what to do, or how it has ended. */
export const describeReviewState = ({ state, acceptedBy, isOnHold, awaitedNodes }: RestoreReview): Wording => {
  const acceptance = {
    pending: advice`The review is waiting for an administrator to run ${step('accept-cluster-restore')}.`,
    accepted: `The review was accepted by ${acceptedBy}.`,
    'not-required': 'Nothing needed a decision.',
  }[state];
  if (!isOnHold) return advice`${acceptance} The cluster is no longer on hold.`;
  if (awaitedNodes.length === 0) return advice`The cluster is on hold. ${acceptance}`;
  const omitted = awaitedNodes.length - MAX_NAMED_NODES;
  const names = `${awaitedNodes.slice(0, MAX_NAMED_NODES).join(', ')}${omitted > 0 ? ` and ${omitted} more` : ''}`;
  return advice`The cluster is on hold. ${acceptance} These hosts have not reported their VMs: ${names}. Reconnect each host, or power it off and run ${step('confirm-host-off', null, 'NODE')}.`;
};

/** Says what becomes of a record. The words apply to a restore and to an undo. */
export const describeAction = ({ action, rollBackId }: RestoreChange): string => {
  if (rollBackId === undefined) return ACTIONS[action];
  if (action === 'added') return 'returns if rolled back';
  return action === 'removed' ? 'is deleted if rolled back' : 'changes if rolled back';
};

/** Returns the kind and the name of a changed record, such as "Security group web". */
export const describeRecord = ({ kind, name }: Pick<RestoreChange, 'kind' | 'name'>): string =>
  SINGLE_RECORDS[kind] ?? `${KIND_LABELS[kind] ?? kind} ${name}`;

/** Formats changes for a terminal, without line breaks: a heading for each change, followed by its indented details. */
export const formatChangeLines = (changes: readonly RestoreChange[]): readonly string[] =>
  changes.flatMap((change) => [
    `${describeRecord(change)}: ${describeAction(change)}${change.rollBackId ? ` [DECIDE] ID: ${change.rollBackId}` : ''}`,
    ...change.details.map((detail) => `    ${detail}`),
  ]);
