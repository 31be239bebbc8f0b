/** Describes the changes of a restore for people. The dashboard imports this file, so it must not load zod. */
import { pluralize } from '../../text/format';
import type { ChangeSummary, RestoreChange, RestoreReview } from './review';

/** Returns true if nodes keep their filters after the restore until an administrator accepts its changes. */
export const needsAcceptance = ({ newerState, counts }: ChangeSummary): boolean =>
  newerState !== 'known' || counts.changesFilters > 0;

/** Returns one sentence with the number of changes of each sort. */
export const describeChangeCounts = ({ counts, newerState }: ChangeSummary): string => {
  if (counts.total === 0)
    return newerState === 'known' ? 'No VM, rule or credential changes.' : 'No changes can be listed.';
  const revoked = `${counts.revoked} ${counts.revoked === 1 ? 'stays' : 'stay'} revoked`;
  // The second sentence counts the same entries again, by another property.
  return `${pluralize(counts.total, 'entry', 'entries')}, of which ${counts.changesFilters} can change network filters and ${revoked}. Of all entries, ${counts.opensAccess} can open access.`;
};

const CHECK_ADVICE =
  'Check the users, project members, API tokens, join tokens, passkeys, SSH keys, device grants and nodes, and revoke again what must not have access. Then check the security groups, network rules, load balancers and VM labels.';
const NEWER_STATE_WARNINGS = {
  known: [],
  partial: [
    'The newest known state comes from one replica, which may have missed the latest writes. Revocations and rules that this replica did not receive are unknown, and are not listed.',
    CHECK_ADVICE,
  ],
  lost: [
    'The state after the backup is lost. Revocations and rules that are newer than the backup are unknown, and are not listed. Credentials that were revoked after the backup may be valid again.',
    CHECK_ADVICE,
  ],
} as const satisfies Record<ChangeSummary['newerState'], readonly string[]>;

/** Returns what an administrator must know in addition to the list, one paragraph each. */
export const listReviewWarnings = ({ newerState, hasAdministrator }: ChangeSummary): readonly string[] => [
  ...NEWER_STATE_WARNINGS[newerState],
  ...(hasAdministrator
    ? []
    : [
        'The restore leaves no enabled administrator. To create one, run "quorated init --user NAME" as root on any replica.',
      ]),
];

/** Returns one sentence that says whether the review still requires an action. */
export const describeReviewState = ({ state, acceptedBy }: RestoreReview): string => {
  if (state === 'pending') return 'Nodes keep their last network filters until an administrator accepts the changes.';
  return state === 'accepted'
    ? `The changes were accepted by ${acceptedBy}.`
    : 'No acceptance is required, because no network filter changed.';
};

/** Formats changes for a terminal, without line breaks: a heading for each change, followed by its indented details. */
export const formatChangeLines = (changes: readonly RestoreChange[]): readonly string[] =>
  changes.flatMap(({ kind, name, action, details, opensAccess }) => [
    `${kind} ${name}: ${action === 'revoked' ? 'stays revoked' : action}${opensAccess ? ' [OPENS ACCESS]' : ''}`,
    ...details.map((detail) => `    ${detail}`),
  ]);
