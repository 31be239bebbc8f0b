import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import { ArrowRight } from 'lucide-react';
import type { ReactNode } from 'react';
import { JoinProgressView } from '../../components/join-progress';
import { memberLabel, sortMembers } from '../../components/member-label';
import { MemberPhaseLabel } from '../../components/member-phase-label';
import { PageLink } from '../../components/page-link';
import { Panel } from '../../ui/panel';
import {
  MemberBadges,
  MemberContact,
  MemberDatabase,
  MemberLag,
  MemberRoleText,
  StuckLearnerWarning,
} from './member-facts';

type ReplicaSummaryProps = { readonly status: ClusterStatus; readonly actions: ReactNode };

/**
 * The overview's compact list of replicas, each with a link to its details.
 *
 * Each item draws its own border, so an incomplete last row does not change the panel's background.
 */
export const ReplicaSummary = ({ status, actions }: ReplicaSummaryProps) => (
  <Panel title="Replicas" actions={actions} flush>
    <ul
      aria-label="Replicas"
      className="grid grid-cols-1 gap-px overflow-hidden rounded-b-xl md:grid-cols-2 wide:grid-cols-3"
    >
      {sortMembers(status.members).map((member) => (
        <SummaryItem key={member.id} member={member} />
      ))}
    </ul>
  </Panel>
);

const SummaryItem = ({ member }: { readonly member: Member }) => (
  <li
    aria-label={memberLabel(member)}
    className="flex min-w-0 flex-col gap-2 px-4 py-3 ring-1 ring-line md:only:col-span-full md:odd:last:max-wide:col-span-full"
  >
    <div className="flex items-start justify-between gap-3">
      <div className="flex min-w-0 flex-wrap items-center gap-x-2">
        <PageLink
          href={`/replicas?id=${member.id}`}
          className="group inline-flex min-w-0 items-center gap-1 font-semibold underline-offset-4 hover:underline"
        >
          <span className="truncate">{memberLabel(member)}</span>
          <ArrowRight aria-hidden className="size-3.5 shrink-0 text-faint group-hover:text-ink" />
        </PageLink>
        <MemberBadges member={member} />
      </div>
      <MemberPhaseLabel member={member} />
    </div>
    {member.join && <JoinProgressView join={member.join} />}
    <StuckLearnerWarning member={member} />
    <dl className="flex flex-wrap gap-x-5 gap-y-0.5 text-xs">
      <InlineFact name="Role">
        <MemberRoleText member={member} />
      </InlineFact>
      <InlineFact name="Lag">
        <MemberLag member={member} />
      </InlineFact>
      <InlineFact name="Database">
        <MemberDatabase member={member} />
      </InlineFact>
      {!member.isSelf && (
        <InlineFact name="Last contact">
          <MemberContact member={member} hideRoundTrip />
        </InlineFact>
      )}
    </dl>
  </li>
);

const InlineFact = ({ name, children }: { readonly name: string; readonly children: ReactNode }) => (
  <div className="flex gap-1.5">
    <dt className="text-faint">{name}</dt>
    <dd className="font-medium tabular-nums">{children}</dd>
  </div>
);
