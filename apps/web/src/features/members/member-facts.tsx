/** The figures of a member, one component each, shared by table and cards. A figure that is not known is a dash that says so. */
import type { Member } from '@quorate/core/cluster/member';
import { ChevronRight, Crown, ExternalLink, TriangleAlert } from 'lucide-react';
import type { ReactNode } from 'react';
import { useFrame } from '../../components/frame';
import { memberLabel } from '../../components/member-label';
import { RelativeTime } from '../../components/time-text';
import { capitalise, formatBytes, formatCount, formatRoundTrip } from '../../lib/format';
import { CopyButton } from '../../ui/copy-button';
import { danglingReason } from './count-members';

type FactProps = { readonly member: Member };

const Unknown = () => (
  <span className="text-faint">
    <span aria-hidden>–</span>
    <span className="sr-only">unknown</span>
  </span>
);

/** What is special about a member: that it leads, is under maintenance, serves this page. */
export const MemberBadges = ({ member }: FactProps) => (
  <>
    {member.isLeader && (
      <span className="inline-flex items-center gap-1 rounded-full bg-accent-soft px-1.5 py-px text-xs font-medium text-accent">
        <Crown aria-hidden className="size-3" />
        Leader
      </span>
    )}
    <ActiveBadge member={member} />
    {member.maintenance && (
      <span className="rounded-full bg-raised px-1.5 py-px text-xs font-medium text-soft">Maintenance</span>
    )}
    {member.isSelf && <span className="text-xs font-normal whitespace-nowrap text-faint">serving this dashboard</span>}
  </>
);

const ActiveBadge = ({ member }: FactProps) => {
  const { virtualIp } = useFrame().status;
  return (
    virtualIp?.active === member.name && (
      <span className="rounded-full bg-raised px-1.5 py-px text-xs font-medium text-soft">
        Virtual IP {virtualIp.addresses[0]}
      </span>
    )
  );
};

/** Name as the way to the details, what is special about it, and its id. */
export const MemberIdentity = ({ member, onOpen }: FactProps & { readonly onOpen: (id: string) => void }) => (
  <div className="flex flex-col items-start">
    <span className="flex max-w-56 flex-wrap items-center gap-x-2 font-semibold">
      <button
        type="button"
        aria-haspopup="dialog"
        onClick={() => onOpen(member.id)}
        className="inline-flex min-w-0 items-center gap-0.5 rounded-sm underline-offset-4 hover:underline"
      >
        <span className="max-w-56 truncate">{memberLabel(member)}</span>
        <ChevronRight aria-hidden className="size-3.5 shrink-0 text-faint" />
      </button>
      <MemberBadges member={member} />
    </span>
    <span className="flex items-center gap-0.5 font-mono text-xs text-faint">
      {member.id}
      <CopyButton text={member.id} what={`member ID of ${memberLabel(member)}`} />
    </span>
  </div>
);

/** Why a learner is in the way, where it is. */
export const DanglingMark = ({ member }: FactProps) => {
  const reason = danglingReason(member);
  return reason === null ? null : (
    <p className="flex items-start gap-1.5 text-xs font-medium text-warning">
      <TriangleAlert aria-hidden className="mt-0.5 size-3.5 shrink-0" />
      {reason}
    </p>
  );
};

export const MemberRoleText = ({ member }: FactProps) => (
  <>{{ any: capitalise(member.role), preferred: 'Preferred leader', never: 'Witness' }[member.leadership]}</>
);

/** Entries behind the leader. */
export const MemberLag = ({ member }: FactProps): ReactNode =>
  member.lagEntries === null ? <Unknown /> : formatCount(member.lagEntries);

export const MemberAppliedIndex = ({ member }: FactProps): ReactNode =>
  member.raftAppliedIndex === null ? <Unknown /> : formatCount(member.raftAppliedIndex);

export const MemberDatabase = ({ member }: FactProps): ReactNode =>
  member.dbSizeBytes === null ? <Unknown /> : formatBytes(member.dbSizeBytes);

export const MemberVersions = ({ member }: FactProps) => (
  <span className="flex flex-col whitespace-nowrap">
    <span>etcd {member.etcdVersion ?? <Unknown />}</span>
    <span className="text-xs text-faint">Quorate {member.quorateVersion ?? <Unknown />}</span>
  </span>
);

/** Peer URL, and where the member's own page is. */
export const MemberAddress = ({ member }: FactProps) => (
  <span className="flex flex-col">
    {member.peerUrls.length === 0 ? (
      <Unknown />
    ) : (
      member.peerUrls.map((url) => (
        <span key={url} className="font-mono text-xs min-w-44 leading-5 wrap-anywhere">
          {url}
        </span>
      ))
    )}
    {member.publicUrl !== null && !member.isSelf && (
      <a
        href={member.publicUrl}
        aria-label={`Open dashboard on ${memberLabel(member)}`}
        className="inline-flex items-center gap-1 self-start text-xs text-accent underline-offset-4 hover:underline"
      >
        Open dashboard
        <ExternalLink aria-hidden className="size-3" />
      </a>
    )}
  </span>
);

/** When the serving replica last heard of it, and how long that took. */
export const MemberContact = ({
  member,
  bare = false,
}: FactProps & { /** Without the time it took. */ readonly bare?: boolean }) => (
  <span className="flex flex-col items-start">
    {member.isSelf ? (
      <span className="whitespace-nowrap text-soft">this replica</span>
    ) : member.lastContactAt === null ? (
      <span className="text-faint">never</span>
    ) : (
      <RelativeTime at={member.lastContactAt} />
    )}
    {!bare && member.rttMs !== null && !member.isSelf && member.phase !== 'unreachable' && (
      <span className="text-xs text-faint tabular-nums">{formatRoundTrip(member.rttMs)}</span>
    )}
  </span>
);
