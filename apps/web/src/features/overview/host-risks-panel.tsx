'use client';

import type { HostFailure } from '@quorate/core/api/safety';
import { DOWN_REASONS, toHostUsage } from '@quorate/core/safety/describe-safety';
import { LINK_CLASSES, VmLink } from '../../components/compute-components';
import { ReadFailure } from '../../components/failure-notice';
import { FailureEffects, getFailoverFix, SoleData } from '../../components/host-failure';
import { hostPagePath } from '../../components/host-link';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { useHostLoad, useSafety } from '../../lib/compute-queries';
import { formatCount } from '../../lib/format';
import { useProject } from '../../lib/project-context';
import { Panel } from '../../ui/panel';
import { ProgressBar } from '../../ui/progress-bar';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';

/** The panel lists this many hosts with the greatest risk, and then up to `MAX_BUSY_HOSTS` others that are busy. */
const MAX_HOSTS = 5;
const MAX_BUSY_HOSTS = 3;
const BUSY_PERCENT = 90;
const MAX_NAMED_VMS = 3;

type Usage = ReturnType<typeof toHostUsage>;

/** Lists the hosts with their current load, and with what happens if they fail. */
export const HostRisksPanel = () => {
  const { hasQuorum } = usePageContext().status.quorum;
  const { query, report } = useSafety();
  const load = useHostLoad();
  const project = useProject();
  const hosts = (report?.hosts ?? []).map((host) => ({
    host,
    usage: toHostUsage(host.isDown ? undefined : load.get(host.name)),
  }));
  const busyHosts = hosts
    .slice(MAX_HOSTS)
    .filter(({ usage }) => getPeak(usage) > BUSY_PERCENT)
    .sort((a, b) => getPeak(b.usage) - getPeak(a.usage));
  const listed = [...hosts.slice(0, MAX_HOSTS), ...busyHosts.slice(0, MAX_BUSY_HOSTS)];
  const allHosts = (
    <PageLink href="/hosts" className="text-xs text-soft underline decoration-field underline-offset-4 hover:text-ink">
      All hosts
    </PageLink>
  );
  const note = [
    ...(listed.length < hosts.length
      ? [`${listed.length} of ${formatCount(hosts.length)} hosts, by risk and load`]
      : []),
    ...(project === null ? [] : [`Only the VMs of project ${project}`]),
  ].join('. ');
  return (
    <Panel title="If a host fails" note={note} actions={allHosts} flush>
      {!hasQuorum && <p className="p-4 text-soft">The effect is unknown, because this replica has no quorum.</p>}
      {hasQuorum && query.isPending && <Skeleton className="m-4 h-32" />}
      {hasQuorum && query.error !== null && (
        <div className="p-4">
          <ReadFailure error={query.error} subject="The effect of a failure" />
        </div>
      )}
      {listed.length > 0 && (
        <ul aria-label="Hosts at risk" className="divide-y divide-line">
          {listed.map((item) => (
            <HostItem key={item.host.name} {...item} hasSharedPool={report?.setup?.hasSharedPool === true} />
          ))}
        </ul>
      )}
    </Panel>
  );
};

const getPeak = ({ cpuPercent, memoryPercent }: Usage): number => Math.max(cpuPercent ?? 0, memoryPercent ?? 0);

type HostItemProps = { readonly host: HostFailure; readonly usage: Usage; readonly hasSharedPool: boolean };

const HostItem = ({ host, usage, hasSharedPool }: HostItemProps) => (
  <li
    aria-label={host.name}
    className="grid grid-cols-[minmax(0,1fr)_auto] items-start gap-x-4 gap-y-1 px-4 py-2.5 md:grid-cols-[7rem_minmax(0,1fr)_auto]"
  >
    <div className="flex min-w-0 flex-col items-start">
      <PageLink href={hostPagePath(host.name)} className="max-w-full truncate font-semibold hover:underline">
        {host.name}
      </PageLink>
      {host.isDown && <StatusLabel tone="critical">Down now</StatusLabel>}
    </div>
    <div className="flex min-w-0 flex-col gap-1 max-md:order-last max-md:col-span-2">
      <FailureEffects host={host} />
      <StrandedVms host={host} hasSharedPool={hasSharedPool} />
      <SoleData host={host} />
    </div>
    <div className="flex gap-3 text-xs">
      {usage.cpuPercent === null && usage.memoryPercent === null ? (
        <span className="leading-5 text-faint md:w-47">Load unknown</span>
      ) : (
        <>
          <LoadMeter name="CPU" host={host.name} percent={usage.cpuPercent} />
          <LoadMeter name="Memory" host={host.name} percent={usage.memoryPercent} />
        </>
      )}
    </div>
  </li>
);

/** Names the first VMs that stay down, with one line and one fix for each reason. */
const StrandedVms = ({ host, hasSharedPool }: Omit<HostItemProps, 'usage'>) => {
  const named = host.staysDown.slice(0, MAX_NAMED_VMS);
  const firstOfEachReason = named.filter((vm) => vm === named.find(({ reason }) => reason === vm.reason));
  return (
    <>
      {firstOfEachReason.map((first) => {
        const fix = getFailoverFix(first, hasSharedPool);
        return (
          <p key={first.reason} className="text-xs leading-6 wrap-anywhere text-soft">
            {named
              .filter(({ reason }) => reason === first.reason)
              .map(({ name }, index) => (
                <span key={name}>
                  {index > 0 && ', '}
                  <VmLink name={name} />
                </span>
              ))}
            : {DOWN_REASONS[first.reason]}.{' '}
            {first.reason !== 'no-quorum' && first.reason !== 'not-needed' && (
              <PageLink href={fix.href} className={`whitespace-nowrap ${LINK_CLASSES}`}>
                {fix.label}
              </PageLink>
            )}
          </p>
        );
      })}
      {host.downCount > named.length && (
        <PageLink href={hostPagePath(host.name)} className={`self-start text-xs leading-6 ${LINK_CLASSES}`}>
          Show the VMs of {host.name} that stay down
        </PageLink>
      )}
    </>
  );
};

type LoadMeterProps = { readonly name: string; readonly host: string; readonly percent: number | null };

const LoadMeter = ({ name, host, percent }: LoadMeterProps) => (
  <div className="flex w-22 flex-col gap-1">
    <span className="flex flex-wrap justify-between gap-x-1">
      <span className="text-faint">{name}</span>
      <span className="font-medium tabular-nums">{percent === null ? 'unknown' : `${Math.round(percent)}%`}</span>
    </span>
    {percent !== null && (
      <ProgressBar
        label={`${name} of ${host}`}
        percent={percent}
        tone={percent > BUSY_PERCENT ? 'warning' : 'accent'}
      />
    )}
  </div>
);
