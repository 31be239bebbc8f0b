/**
 * Small components that each show one property of a cluster member. The table and the drawer share them.
 * An unknown value is shown as a dash, which screen readers announce as "unknown".
 */
import type { Member } from '@quorate/core/cluster/member';
import { ChevronRight, Crown, ExternalLink, TriangleAlert } from 'lucide-react';
import type { ReactNode } from 'react';
import { memberLabel } from '../../components/member-label';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { capitalize, formatBytes, formatCount, formatRoundTrip } from '../../lib/format';
import { describeStuckLearner } from './describe-members';

type FactProps = { readonly member: Member };

const Unknown = () => (
  <span className="text-faint">
    <span aria-hidden>–</span>
    <span className="sr-only">unknown</span>
  </span>
);

/**
 * Shows badges for a member that is the leader, holds the virtual IP, is in maintenance mode or serves this dashboard.
 */
export const MemberBadges = ({ member }: FactProps) => (
  <>
    {member.isLeader && (
      <span className="inline-flex items-center gap-1 rounded-full bg-accent-soft px-1.5 py-px text-xs font-medium text-accent">
        <Crown aria-hidden className="size-3" />
        Leader
      </span>
    )}
    <VirtualIpBadge member={member} />
    {member.maintenance && (
      <span className="rounded-full bg-raised px-1.5 py-px text-xs font-medium text-soft">Maintenance</span>
    )}
    {member.isSelf && <span className="text-xs font-normal whitespace-nowrap text-faint">serving this dashboard</span>}
  </>
);

const VirtualIpBadge = ({ member }: FactProps) => {
  const { virtualIp } = usePageContext().status;
  return (
    virtualIp?.active === member.name && (
      <span className="rounded-full bg-raised px-1.5 py-px text-xs font-medium text-soft">
        Virtual IP {virtualIp.addresses[0]}
      </span>
    )
  );
};

/** Shows a member's name as a button that opens its details, followed by its badges. */
export const MemberIdentity = ({ member, onOpen }: FactProps & { readonly onOpen: (id: string) => void }) => (
  <span className="flex items-center gap-x-2 font-semibold max-md:flex-wrap">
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
);

export const StuckLearnerWarning = ({ member }: FactProps) => {
  const reason = describeStuckLearner(member);
  return reason === null ? null : (
    <p className="flex items-start gap-1.5 text-xs font-medium text-warning">
      <TriangleAlert aria-hidden className="mt-0.5 size-3.5 shrink-0" />
      {reason}
    </p>
  );
};

/** Shows the member's role, or "Preferred leader" or "Witness" if the member has that leadership setting. */
export const MemberRoleText = ({ member }: FactProps) => (
  <>{{ any: capitalize(member.role), preferred: 'Preferred leader', never: 'Witness' }[member.leadership]}</>
);

/** Shows the number of Raft entries by which the member is behind the leader. */
export const MemberLag = ({ member }: FactProps): ReactNode =>
  member.lagEntries === null ? <Unknown /> : formatCount(member.lagEntries);

/** Shows the index of the last Raft entry that the member has applied. */
export const MemberAppliedIndex = ({ member }: FactProps): ReactNode =>
  member.raftAppliedIndex === null ? <Unknown /> : formatCount(member.raftAppliedIndex);

/** Shows the size of the member's etcd database. */
export const MemberDatabase = ({ member }: FactProps): ReactNode =>
  member.dbSizeBytes === null ? <Unknown /> : formatBytes(member.dbSizeBytes);

/** Shows the member's etcd and Quorate versions. */
export const MemberVersions = ({ member }: FactProps) => (
  <span className="whitespace-nowrap">
    Quorate {member.quorateVersion ?? <Unknown />}, etcd {member.etcdVersion ?? <Unknown />}
  </span>
);

/** Shows the member's peer URLs and a link to the dashboard on that replica. */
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

/** Shows when the replica that serves the dashboard last reached the member, and the round-trip time. */
export const MemberContact = ({ member }: FactProps) => (
  <span className="flex items-baseline gap-2 whitespace-nowrap">
    {member.isSelf ? (
      <span className="whitespace-nowrap text-soft">this replica</span>
    ) : member.lastContactAt === null ? (
      <span className="text-faint">never</span>
    ) : (
      <RelativeTime at={member.lastContactAt} />
    )}
    {member.rttMs !== null && !member.isSelf && member.phase !== 'unreachable' && (
      <span className="text-xs text-faint tabular-nums">{formatRoundTrip(member.rttMs)}</span>
    )}
  </span>
);
