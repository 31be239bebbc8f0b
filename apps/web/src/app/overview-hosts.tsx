import type { HostFailure, SafetyReport } from '@quorate/core/api/safety';
import type { Member } from '@quorate/core/cluster/member';
import { listFailureEffects, toHostUsage } from '@quorate/core/safety/describe-safety';
import { Plus } from 'lucide-react';
import { ReadFailure } from '../components/failure-notice';
import { hostPagePath } from '../components/host-link';
import { MemberPhaseLabel } from '../components/member-phase-label';
import { usePageContext } from '../components/page-context';
import { PageLink } from '../components/page-link';
import { BrowseLatestLink } from '../features/backups/browse-latest-link';
import { describeState, type Host, isHostDown } from '../features/hosts/join-hosts';
import { useHosts } from '../features/hosts/use-hosts';
import { describeTolerance } from '../features/overview/severity';
import { useSafety } from '../lib/compute-queries';
import { capitalize } from '../lib/format';
import { navigate } from '../lib/navigate';
import { pageLink } from '../lib/page-link';
import { useProject } from '../lib/project-context';
import { Button } from '../ui/button';
import { DataTable } from '../ui/data-table';
import { Panel } from '../ui/panel';
import { ProgressBar } from '../ui/progress-bar';
import { StatusLabel } from '../ui/status-label';
import { TONE_STYLES } from '../ui/tone';

/** A larger cluster is represented by its control plane, and by the hosts that are down, busy or most at risk. */
const MAX_HOSTS = 10;
const BUSY_PERCENT = 90;
const SMALL_LINK_CLASSES = 'py-1 text-xs text-soft underline decoration-field underline-offset-4 hover:text-ink';

type Row = Host & ReturnType<typeof toHostUsage> & { readonly failure: HostFailure | undefined };

/** Lists the hosts with their roles, their current load, and what happens if they fail. */
export const HostsTable = () => {
  const { status, disabledReasonFor } = usePageContext();
  const { query, report } = useSafety();
  const { hosts, getLoad } = useHosts();
  const project = useProject();
  const failures = report?.hosts ?? [];
  const rows = hosts.map((host) => ({
    ...host,
    ...toHostUsage(getLoad(host.name)),
    failure: failures.find(({ name }) => name === host.name),
  }));
  // The report lists the hosts with the greatest risk first.
  const getRank = (row: Row): number => {
    if (row.member !== null || isHostDown(row)) return -2;
    if (Math.max(row.cpuPercent ?? 0, row.memoryPercent ?? 0) > BUSY_PERCENT) return -1;
    return row.failure === undefined ? failures.length : failures.indexOf(row.failure);
  };
  const listed = new Set(rows.toSorted((a, b) => getRank(a) - getRank(b)).slice(0, MAX_HOSTS));
  const actions = (
    <>
      {listed.size < rows.length && (
        <PageLink href={pageLink('/hosts')} className={SMALL_LINK_CLASSES}>
          All {rows.length} hosts
        </PageLink>
      )}
      <BrowseLatestLink />
      <PageLink href={pageLink('/control-plane')} className={SMALL_LINK_CLASSES}>
        Control plane
      </PageLink>
      <Button
        size="small"
        icon={Plus}
        disabledReason={disabledReasonFor('admission')}
        onClick={() => navigate(pageLink('/add-host'))}
      >
        Add host
      </Button>
    </>
  );
  return (
    <Panel title="Hosts" note={<Tolerance report={report} />} actions={actions} flush>
      <DataTable<Row>
        label="Hosts"
        isWide
        rows={rows.filter((row) => listed.has(row))}
        getRowId={({ name }) => name}
        rowProps={({ name }) => ({ 'aria-label': name })}
        columns={[
          {
            header: 'Host',
            truncate: 'normal',
            cell: ({ name }) => (
              <PageLink href={hostPagePath(name)} className="font-medium hover:underline">
                {name}
              </PageLink>
            ),
          },
          { header: 'Status', cell: (host) => <HostStatus host={host} /> },
          { header: 'Role', truncate: 'narrow', cell: ({ member }) => describeRole(member) },
          { header: 'CPU', cell: (row) => <LoadMeter label={`CPU of ${row.name}`} percent={row.cpuPercent} /> },
          {
            header: 'Memory',
            cell: (row) => <LoadMeter label={`Memory of ${row.name}`} percent={row.memoryPercent} />,
          },
          {
            header: project === null ? 'If this host fails' : `If this host fails (VMs of ${project})`,
            cell: ({ failure }) => (failure ? <Effects host={failure} /> : <span className="text-faint">Unknown</span>),
          },
        ]}
      />
      {status.quorum.hasQuorum && query.error !== null && (
        <div className="p-4">
          <ReadFailure error={query.error} subject="The effect of a failure" />
        </div>
      )}
    </Panel>
  );
};

/** States how many more hosts can fail, from the same report as the column of effects. */
const Tolerance = ({ report }: { readonly report: SafetyReport | null }) => {
  const { status, isStale } = usePageContext();
  const { tone, label } = describeTolerance(status.quorum, report?.tolerance);
  return (
    <section aria-label="Failure tolerance">
      <h3 className={`font-medium ${TONE_STYLES[isStale ? 'neutral' : tone].text}`}>{capitalize(label)}</h3>
    </section>
  );
};

const describeRole = (member: Member | null): string => {
  if (member === null) return 'VMs only';
  const role = member.leadership === 'never' ? 'Witness' : capitalize(member.role);
  return member.isLeader ? `${role}, leader` : role;
};

const HostStatus = ({ host }: { readonly host: Host }) => {
  const { member } = host;
  const { label, tone } = describeState(host);
  // A host that is online can still have a replica that lags behind.
  if (tone === 'ok' && member !== null && member.phase !== 'ready') return <MemberPhaseLabel member={member} />;
  return <StatusLabel tone={tone}>{label}</StatusLabel>;
};

/** The host's page names the VMs and links to the fixes. */
const Effects = ({ host }: { readonly host: HostFailure }) => {
  const effects = listFailureEffects(host);
  return (
    <PageLink href={hostPagePath(host.name)} className="block whitespace-normal hover:underline">
      {effects.map(({ level, text }, index) => (
        <span key={text} className={TONE_STYLES[level].text}>
          {index > 0 && ' · '}
          {text}
        </span>
      ))}
    </PageLink>
  );
};

const LoadMeter = ({ label, percent }: { readonly label: string; readonly percent: number | null }) =>
  percent === null ? (
    <span className="text-faint">–</span>
  ) : (
    <div className="grid w-26 grid-cols-[2.5rem_1fr] items-center gap-2 tabular-nums">
      {Math.round(percent)}%
      <ProgressBar label={label} percent={percent} tone={percent > BUSY_PERCENT ? 'warning' : 'accent'} />
    </div>
  );
