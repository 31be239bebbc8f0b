import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import { EVENT_SENTENCES } from '@quorate/core/events/describe-event';
import type { EventType, QuorateEvent } from '@quorate/core/events/event';
import { useQuery } from '@tanstack/react-query';
import {
  Archive,
  ArrowRightLeft,
  ArrowUpFromLine,
  Ban,
  Crown,
  FileX,
  HardDrive,
  Info,
  KeyRound,
  LifeBuoy,
  type LucideIcon,
  Play,
  Power,
  ShieldAlert,
  Undo2,
  UserMinus,
  UserPlus,
  UserX,
} from 'lucide-react';
import { LINK_CLASSES } from '../../components/compute-components';
import { ReadFailure } from '../../components/failure-notice';
import { hostPagePath } from '../../components/host-link';
import { JoinProgressView } from '../../components/join-progress';
import { memberLabel } from '../../components/member-label';
import { MemberPhaseLabel } from '../../components/member-phase-label';
import { PageLink } from '../../components/page-link';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { formatRoundTrip } from '../../lib/format';
import { Drawer, DrawerSection } from '../../ui/drawer';
import { Fact } from '../../ui/fact';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { listMemberActions, type MemberActionHandler } from './member-action';
import { MemberActionList } from './member-buttons';
import {
  MemberAddress,
  MemberAppliedIndex,
  MemberBadges,
  MemberContact,
  MemberDatabase,
  MemberLag,
  MemberRoleText,
  MemberVersions,
  StuckLearnerWarning,
} from './member-facts';
import { memberEventsQuery } from './member-queries';

type MemberDrawerProps = {
  readonly status: ClusterStatus;
  /** The member to show, or null if the drawer is closed. */
  readonly member: Member | null;
  readonly disabledReason: string | null;
  readonly onAction: MemberActionHandler;
  readonly onClose: () => void;
};

/** A drawer with the details of one replica: its status, Raft links, lag history, actions and events. */
export const MemberDrawer = ({ member, onClose, ...details }: MemberDrawerProps) => {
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
          <MemberPhaseLabel member={member} />
          <span className="font-mono text-xs">{member.id}</span>
        </span>
      }
    >
      <MemberDetails {...details} member={member} />
      {member.name !== '' && (
        <PageLink href={hostPagePath(member.name)} className={`w-fit ${LINK_CLASSES}`}>
          Open the host's page
        </PageLink>
      )}
    </Drawer>
  );
};

type MemberDetailsProps = Omit<MemberDrawerProps, 'member' | 'onClose'> & { readonly member: Member };

const MemberDetails = ({ status, member, disabledReason, onAction }: MemberDetailsProps) => (
  <>
    {member.join && <JoinProgressView join={member.join} />}
    <StuckLearnerWarning member={member} />
    <MemberFactList member={member} />
    <DrawerSection title="Raft links">
      <RaftLinks status={status} member={member} />
    </DrawerSection>
    <DrawerSection title="Actions">
      <MemberActionList
        options={listMemberActions(status.members, member, disabledReason)}
        label={memberLabel(member)}
        onAction={(action) => onAction(action, member)}
      />
    </DrawerSection>
    {member.name !== '' && (
      <DrawerSection title="Events">
        <MemberEvents name={member.name} />
      </DrawerSection>
    )}
  </>
);

const MemberFactList = ({ member }: { readonly member: Member }) => (
  <dl className="grid grid-cols-2 gap-x-4 gap-y-2.5 tabular-nums">
    <Fact name="Role">
      <MemberRoleText member={member} />
    </Fact>
    <Fact name="Last contact">
      <MemberContact member={member} />
    </Fact>
    <Fact name="Lag (entries)">
      <MemberLag member={member} />
    </Fact>
    <Fact name="Applied index">
      <MemberAppliedIndex member={member} />
    </Fact>
    <Fact name="Database">
      <MemberDatabase member={member} />
    </Fact>
    <Fact name="Versions">
      <MemberVersions member={member} />
    </Fact>
    <Fact name="Peer URL" wide>
      <MemberAddress member={member} />
    </Fact>
  </dl>
);

const LINK_DISPLAY = {
  up: { tone: 'ok', label: 'up' },
  'one-way': { tone: 'warning', label: 'one-way' },
  cut: { tone: 'critical', label: 'down' },
  unknown: { tone: 'neutral', label: 'unknown' },
} as const;

const RaftLinks = ({ status, member }: { readonly status: ClusterStatus; readonly member: Member }) => {
  const links = status.links.filter(({ fromId, toId }) => fromId === member.id || toId === member.id);
  if (links.length === 0) return <p className="text-soft">The cluster has no other replicas.</p>;
  return (
    <ul className="grid grid-cols-1 gap-x-6 gap-y-1 sm:grid-cols-2">
      {links.map((link) => {
        const otherId = link.fromId === member.id ? link.toId : link.fromId;
        const other = status.members.find((candidate) => candidate.id === otherId);
        const display = LINK_DISPLAY[link.state];
        return (
          <li key={otherId} className="flex items-center justify-between gap-3">
            <span className="truncate">{other ? memberLabel(other) : otherId}</span>
            <StatusLabel tone={display.tone}>
              {display.label}
              {link.rttMs !== null && link.state === 'up' && (
                <span className="font-normal text-soft tabular-nums">{formatRoundTrip(link.rttMs)}</span>
              )}
            </StatusLabel>
          </li>
        );
      })}
    </ul>
  );
};

/** Lists the most recent events of a replica, newest first. */
const MemberEvents = ({ name }: { readonly name: string }) => {
  const query = useQuery(memberEventsQuery(useTRPC(), name));
  if (query.isPending) return <Skeleton className="h-20" />;
  const events = query.data?.events ?? [];
  return (
    <div className="flex flex-col gap-2">
      <ReadFailure error={query.error} subject="The events of this replica" />
      {query.data && events.length === 0 && (
        <p className="text-soft">There are no events for {name}. Events are kept for up to 30 days.</p>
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

/** The icons of the events that can have a replica as their subject. */
const EVENT_ICONS: Partial<Record<EventType, LucideIcon>> = {
  'cluster.recovered': LifeBuoy,
  'cluster.recovery-undone': Undo2,
  'join.admitted': UserPlus,
  'join.rolled-back': Undo2,
  'member.standby-ready': ArrowUpFromLine,
  'certificates.acme-issued': KeyRound,
  'member.promoted': ArrowUpFromLine,
  'member.removed': UserMinus,
  'member.lost': UserX,
  'member.returned': Play,
  'member.changed': ArrowRightLeft,
  'member.maintenance-started': Ban,
  'member.maintenance-ended': Play,
  'learner.evicted': UserX,
  'leader.changed': Crown,
  'leader.transferred': ArrowRightLeft,
  'replica.started': Play,
  'replica.activated': ArrowRightLeft,
  'backup.failed': FileX,
  'member.corrupt': ShieldAlert,
  'database.defragmented': HardDrive,
  'host.operation-started': Power,
  'host.reboot-started': Power,
  'host.operation-failed': ShieldAlert,
  'host.operation-ended': Play,
  'node.joined': UserPlus,
  'node.ready': Play,
  'node.not-ready': ShieldAlert,
  'node.cordoned': Power,
  'node.trusted': Archive,
  'node.untrusted': Archive,
  'node.uncordoned': Undo2,
  'node.drained': Power,
  'node.disarmed': ShieldAlert,
  'node.rearmed': Play,
  'node.confirmed-off': Power,
  'host.disk-replaced': HardDrive,
  'host.replacement-started': UserMinus,
  'host.replacement-canceled': UserMinus,
  'host.replaced': UserPlus,
  'host.fenced': Power,
  'host.fence-ended': Play,
  'host.fence-failed': ShieldAlert,
  'node.removed': UserMinus,
};

const EventLine = ({ event }: { readonly event: QuorateEvent }) => {
  const { before, after } = EVENT_SENTENCES[event.type];
  const Icon = EVENT_ICONS[event.type] ?? Info;
  return (
    <li className="flex items-start gap-x-2 max-sm:flex-wrap">
      <Icon aria-hidden className="mt-0.5 size-3.5 shrink-0 text-faint" />
      <div className="min-w-0 flex-1">
        <p className="wrap-anywhere">
          {before} <span className="font-medium">{event.subject}</span> {after}
        </p>
        {event.detail !== '' && (
          <p className="text-xs wrap-anywhere text-soft">
            <TextWithTimes text={event.detail} />
          </p>
        )}
      </div>
      <span className="text-xs text-faint max-sm:w-full max-sm:pl-5.5">
        <TimeText at={event.at} />
      </span>
    </li>
  );
};
