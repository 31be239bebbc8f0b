'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import type { QuorateEvent } from '@quorate/core/events/event';
import { useQuery } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import { eventLooks } from '../../components/event-looks';
import { ReadFailure } from '../../components/failure-notice';
import { JoinProgressView } from '../../components/join-progress';
import { memberLabel } from '../../components/member-label';
import { PhaseMark } from '../../components/phase-mark';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { formatRoundTrip } from '../../lib/format';
import { Drawer } from '../../ui/drawer';
import { Skeleton } from '../../ui/skeleton';
import { ToneMark } from '../../ui/tone-mark';
import { type ActOnMember, offersOf } from './member-action';
import { OfferList } from './member-buttons';
import { MemberFactList } from './member-cards';
import { DanglingMark, MemberBadges } from './member-facts';
import { memberEventsQuery } from './member-queries';

type MemberDrawerProps = {
  readonly status: ClusterStatus;
  /** Null: closed. */
  readonly member: Member | null;
  readonly refusal: string | null;
  /** How its lag went: from the room of the charts. */
  readonly history: ReactNode;
  readonly onAct: ActOnMember;
  readonly onClose: () => void;
};

/** Everything about one member: figures, links, lag over time, what can be done and what happened. */
export const MemberDrawer = ({ status, member, refusal, history, onAct, onClose }: MemberDrawerProps) => {
  if (!member) return null;
  const label = memberLabel(member);
  return (
    <Drawer
      open
      onClose={onClose}
      title={
        <>
          {label} <MemberBadges member={member} />
        </>
      }
      description={
        <span className="flex flex-wrap items-center gap-x-3">
          <PhaseMark member={member} />
          <span className="font-mono text-xs">{member.id}</span>
        </span>
      }
    >
      {member.join && <JoinProgressView join={member.join} />}
      <DanglingMark member={member} />
      <MemberFactList member={member} />
      <Part title="Raft links">
        <LinksOf status={status} member={member} />
      </Part>
      {!member.isLeader && <Part title="Replication lag (last 30 minutes)">{history}</Part>}
      <Part title="Actions">
        <OfferList
          offers={offersOf(status.members, member, refusal)}
          label={label}
          onAct={(action) => onAct(action, member)}
        />
      </Part>
      {member.name !== '' && (
        <Part title="Events">
          <MemberEvents name={member.name} />
        </Part>
      )}
    </Drawer>
  );
};

const Part = ({ title, children }: { readonly title: string; readonly children: ReactNode }) => (
  <section aria-label={title} className="flex flex-col gap-2">
    <h3 className="text-sm font-semibold">{title}</h3>
    {children}
  </section>
);

const linkLooks = {
  up: { tone: 'ok', words: 'up' },
  'one-way': { tone: 'warning', words: 'one-way' },
  cut: { tone: 'critical', words: 'down' },
  unknown: { tone: 'neutral', words: 'unknown' },
} as const;

const LinksOf = ({ status, member }: { readonly status: ClusterStatus; readonly member: Member }) => {
  const links = status.links.filter(({ fromId, toId }) => fromId === member.id || toId === member.id);
  if (links.length === 0) return <p className="text-soft">The cluster has no other replicas.</p>;
  return (
    <ul className="grid grid-cols-1 gap-x-6 gap-y-1 sm:grid-cols-2">
      {links.map((link) => {
        const otherId = link.fromId === member.id ? link.toId : link.fromId;
        const other = status.members.find((one) => one.id === otherId);
        const look = linkLooks[link.state];
        return (
          <li key={otherId} className="flex items-center justify-between gap-3">
            <span className="truncate">{other ? memberLabel(other) : otherId}</span>
            <ToneMark tone={look.tone}>
              {look.words}
              {link.rttMs !== null && link.state === 'up' && (
                <span className="font-normal text-soft tabular-nums">{formatRoundTrip(link.rttMs)}</span>
              )}
            </ToneMark>
          </li>
        );
      })}
    </ul>
  );
};

/** What happened to a member, the newest first. */
const MemberEvents = ({ name }: { readonly name: string }) => {
  const query = useQuery(memberEventsQuery(useTRPC(), name));
  if (query.isPending) return <Skeleton className="h-20" />;
  const events = query.data?.events ?? [];
  return (
    <div className="flex flex-col gap-2">
      <ReadFailure error={query.error} what="The events of this replica" />
      {query.data && events.length === 0 && (
        <p className="text-soft">There are no events for {name}. Events are kept for 30 days.</p>
      )}
      {events.length > 0 && (
        <ol aria-label={`Events of ${name}`} className="flex flex-col gap-2 border-l border-line pl-4">
          {events.map((event) => (
            <EventLine key={event.id} event={event} />
          ))}
        </ol>
      )}
    </div>
  );
};

const EventLine = ({ event }: { readonly event: QuorateEvent }) => {
  const { icon: Icon, before, after } = eventLooks[event.type];
  return (
    <li className="flex items-start gap-2">
      <Icon aria-hidden className="mt-0.5 size-3.5 shrink-0 text-faint" />
      <div className="min-w-0 grow">
        <p className="wrap-anywhere">
          {before} <span className="font-medium">{event.subject}</span> {after}
        </p>
        {event.detail !== '' && (
          <p className="text-xs wrap-anywhere text-soft">
            <TextWithTimes text={event.detail} />
          </p>
        )}
      </div>
      <span className="text-xs text-faint">
        <TimeText at={event.at} />
      </span>
    </li>
  );
};
