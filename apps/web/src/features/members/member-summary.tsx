import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import { ArrowRight } from 'lucide-react';
import type { ReactNode } from 'react';
import { JoinProgressView } from '../../components/join-progress';
import { memberLabel, sortMembers } from '../../components/member-label';
import { PageLink } from '../../components/page-link';
import { PhaseMark } from '../../components/phase-mark';
import { Panel } from '../../ui/panel';
import { DanglingMark, MemberBadges, MemberContact, MemberDatabase, MemberLag, MemberRoleText } from './member-facts';

type MemberSummaryProps = { readonly status: ClusterStatus; readonly actions: ReactNode };

/** Every member in a line or two, with the way to its page. Each draws its own border: a last row that is not full leaves the panel as it is. */
export const MemberSummary = ({ status, actions }: MemberSummaryProps) => (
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
      <PhaseMark member={member} />
    </div>
    {member.join && <JoinProgressView join={member.join} />}
    <DanglingMark member={member} />
    <dl className="flex flex-wrap gap-x-5 gap-y-0.5 text-xs">
      <Small name="Role">
        <MemberRoleText member={member} />
      </Small>
      <Small name="Lag">
        <MemberLag member={member} />
      </Small>
      <Small name="Database">
        <MemberDatabase member={member} />
      </Small>
      {!member.isSelf && (
        <Small name="Last contact">
          <MemberContact member={member} bare />
        </Small>
      )}
    </dl>
  </li>
);

const Small = ({ name, children }: { readonly name: string; readonly children: ReactNode }) => (
  <div className="flex gap-1.5">
    <dt className="text-faint">{name}</dt>
    <dd className="font-medium tabular-nums">{children}</dd>
  </div>
);
