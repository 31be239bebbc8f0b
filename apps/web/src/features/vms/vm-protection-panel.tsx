// Shows what protects a VM against a host failure, data loss and unwanted traffic. Each gap links to its fix.

import type { HostFailure, StrandedVm } from '@quorate/core/api/safety';
import type { Vm } from '@quorate/core/api/vms';
import { describeDisksWithoutBackup } from '@quorate/core/descriptions/vm-disks';
import { BACKUP_GAPS, SAME_LOCATION_ADVICE } from '@quorate/core/safety/describe-safety';
import { FENCING_TEXTS } from '@quorate/core/storage/fencing';
import { OLD_WRITER } from '@quorate/core/vms/unmet-spec';
import { useQuery } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import { LINK_CLASSES, vmPagePath } from '../../components/compute-components';
import { ConfirmOffButton } from '../../components/confirm-off-dialog';
import { Help } from '../../components/help';
import { useQuorumFix } from '../../components/host-failure';
import { SecurityGroupLink } from '../../components/network-display';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { RelativeTime } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { usePools, useSafety, useSecurityGroups, useVmBackups } from '../../lib/compute-queries';
import { capitalizeSentence } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { useIsMember } from '../../lib/project-context';
import { LIVE } from '../../lib/query-options';
import { findResource } from '../../lib/resources';
import type { MenuAction } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import { WarningText } from '../../ui/warning-text';
import { VmPolicyNote } from './backups/backup-coverage-panel';
import { VerificationMark } from './backups/backup-table';
import { describeFencing } from './describe-vm';
import { ActionButton, type VmPanelProps } from './vm-values';

const useCoverage = ({ metadata }: Vm) => {
  const query = useQuery(useTRPC().vmBackupPolicies.coverage.queryOptions({ vm: metadata.fullName }, LIVE));
  return { coverage: query.isError ? undefined : query.data?.vms[0], isPending: query.isPending };
};

export const VmProtectionPanel = (props: VmPanelProps) => {
  const { vm, actions } = props;
  const { coverage } = useCoverage(vm);
  const lacksSomething = !vm.spec.ha || coverage?.policies.length === 0;
  return (
    <Panel
      title="Protection"
      actions={lacksSomething && <ActionButton size="small" action={actions.getAction(vm, 'protect')} />}
    >
      <dl className="flex flex-col gap-3">
        <Fact name="High availability">
          <Failover {...props} />
        </Fact>
        <Fact name="Backup">
          <Backups {...props} />
        </Fact>
        <Fact name="Security groups">
          <SecurityGroups vmName={props.vm.metadata.fullName} />
        </Fact>
      </dl>
    </Panel>
  );
};

type VerdictProps = {
  readonly tone: Tone;
  readonly label: string;
  readonly fix?: ReactNode;
  readonly children?: ReactNode;
};

const Verdict = ({ tone, label, fix, children }: VerdictProps) => (
  <div className="flex flex-wrap items-start justify-between gap-x-3">
    <div className="min-w-0 flex-1 basis-40">
      <StatusLabel tone={tone}>{label}</StatusLabel>
      <div className="text-xs text-soft wrap-anywhere">{children}</div>
    </div>
    <div className="shrink-0 text-xs">{fix}</div>
  </div>
);

const FixButton = ({ action, children }: { readonly action: MenuAction; readonly children: string }) => (
  <Button size="small" disabledReason={action.disabledReason ?? null} onClick={action.onSelect}>
    {children}
  </Button>
);

type FixesProps = { readonly fix: ReactNode; readonly exempt: MenuAction | false; readonly subject: string };

/** Adds the action that accepts a gap instead of fixing it. */
const Fixes = ({ fix, exempt, subject }: FixesProps) => (
  <span className="flex items-center gap-1">
    {fix}
    {exempt && (
      <Button
        size="small"
        variant="quiet"
        aria-label={`Mark as not needed: ${subject}`}
        disabledReason={exempt.disabledReason ?? null}
        onClick={exempt.onSelect}
      >
        Mark as not needed
      </Button>
    )}
  </span>
);

const FixLink = ({ href, children }: { readonly href: string; readonly children: string }) => (
  <PageLink href={href} className={`inline-block py-1 ${LINK_CLASSES}`}>
    {children}
  </PageLink>
);

const Unknown = ({ isError }: { readonly isError: boolean }) => (
  <span className="text-soft">{isError ? 'Unknown' : 'Loading…'}</span>
);

const Failover = ({ vm, actions }: VmPanelProps) => {
  const isMember = useIsMember();
  const pools = usePools().data?.items;
  // The report is costly, and predicts a restart only for an HA VM. A member's report has no hosts.
  const { report } = useSafety(vm.status.node, Boolean(vm.spec.ha) && !isMember);
  const host = report?.hosts.find(({ name }) => name === vm.status.node);
  const haAction = actions.getAction(vm, 'ha');
  if (vm.spec.ha) {
    const pool = findResource(pools, vm.status.disks[0]?.pool);
    const controls = (
      <span className="flex items-center gap-1">
        <Help
          topic="high availability"
          text={pool && describeFencing(pool, vm.status.isSelfFencing)}
          to="guides/vm-high-availability"
        />
        <FixButton action={haAction}>Disable HA…</FixButton>
      </span>
    );
    return <HaOutcome vm={vm} host={host} disable={controls} />;
  }
  const localPool = [...vm.status.disks, ...(vm.status.unusedDisks ?? [])].find(
    ({ pool }) => findResource(pools, pool)?.spec.shared === false,
  )?.pool;
  const poolFix = !pools?.some(({ spec }) => spec.shared) && (
    <FixLink href={pageLink('/storage', { new: true })}>Add a shared pool</FixLink>
  );
  const fix = localPool === undefined ? <FixButton action={haAction}>Enable HA…</FixButton> : !isMember && poolFix;
  return (
    <Verdict
      tone="neutral"
      label={vm.spec.needsHa === false ? 'Not needed' : 'Off'}
      fix={<Fixes subject="HA" fix={fix} exempt={vm.spec.needsHa !== false && actions.getAction(vm, 'exemptFromHa')} />}
    >
      Stays down if {vm.status.node} fails.{localPool && ` Pool ${localPool} is not shared.`}
    </Verdict>
  );
};

type NoRestartProps = { readonly status: Vm['status']; readonly stranded: StrandedVm; readonly disable: ReactNode };

/** Explains why an HA VM would stay down. This is a prediction, unless the VM's own host is down. */
const NoRestart = ({ status, stranded, disable }: NoRestartProps) => {
  const quorumFix = useQuorumFix();
  const isQuorum = stranded.reason === 'no-quorum';
  const placementFix = { label: 'Show placement', href: vmPagePath(stranded.name, 'placement') };
  const fix = isQuorum ? quorumFix : placementFix;
  const cause = isQuorum ? 'the cluster loses its quorum' : 'no other host can run it';
  let label = 'At risk if its host fails';
  let condition = `If ${status.node} fails`;
  if (status.isStale) {
    label = 'On, but cannot restart';
    condition = `While ${status.node} is down`;
  } else if (isQuorum && quorumFix.downHost !== undefined) {
    label = 'At risk if another host fails';
    condition = `${quorumFix.downHost} is down. If ${status.node} also fails`;
  }
  return (
    <Verdict
      tone={status.isStale ? 'warning' : 'neutral'}
      label={label}
      fix={
        <span className="flex items-center gap-1">
          <FixLink href={fix.href}>{fix.label}</FixLink>
          {disable}
        </span>
      }
    >
      {condition}, the VM stays down, because {cause}. {stranded.detail && capitalizeSentence(stranded.detail)}
    </Verdict>
  );
};

/** The VM's storage cannot reject the writes of a failed host. */
const WaitsForOldHost = ({ status, disable }: Omit<NoRestartProps, 'stranded'>) => {
  const isMember = useIsMember();
  const waiting = status.conditions.find(({ reason }) => reason === OLD_WRITER);
  if (waiting === undefined)
    return (
      <Verdict tone="neutral" label="On, with confirmation" fix={disable}>
        If {status.node} fails, the failover {FENCING_TEXTS.confirmation}.
      </Verdict>
    );
  return (
    <Verdict
      tone="warning"
      label="On, waiting for the old host"
      fix={isMember ? disable : <ConfirmOffButton name={status.node} />}
    >
      {waiting.message}
    </Verdict>
  );
};

type HaOutcomeProps = { readonly vm: Vm; readonly host: HostFailure | undefined; readonly disable: ReactNode };

/** `host` is undefined for a member, and while the cluster cannot predict the outcome. */
const HaOutcome = ({ vm: { metadata, spec, status }, host, disable }: HaOutcomeProps) => {
  const { quorum } = usePageContext().status;
  const isMember = useIsMember();
  const stranded = host?.staysDown.find(({ name }) => name === metadata.fullName);
  const restart = host?.restarts.find(({ name }) => name === metadata.fullName);
  const waitsForOldHost =
    stranded === undefined
      ? restart === undefined &&
        (status.fencing === 'confirmation' || status.conditions.some(({ reason }) => reason === OLD_WRITER))
      : stranded.reason === 'needs-confirmation';
  if (waitsForOldHost) return <WaitsForOldHost status={status} disable={disable} />;
  if (stranded !== undefined) return <NoRestart status={status} stranded={stranded} disable={disable} />;
  if (status.isStale && restart !== undefined)
    return (
      <Verdict tone="warning" label="On, failing over" fix={disable}>
        {status.node} is not responding. The VM is about to restart on {restart.on ?? 'another host'}.
      </Verdict>
    );
  if (!isMember && quorum.hasQuorum && quorum.toleranceNow === 0 && spec.powerState !== 'stopped')
    return (
      <Verdict tone="warning" label="On, but quorum is at risk" fix={disable}>
        If one more host fails, the cluster loses its quorum, and the VM{' '}
        {status.isSelfFencing ? 'is powered off' : 'cannot fail over'} until quorum returns.
      </Verdict>
    );
  const unconfirmed =
    spec.powerState === 'stopped'
      ? 'HA restarts only a VM that should be running.'
      : `Restarts on another host, if possible, when ${status.node} fails.`;
  const isUp = !status.isStale && (status.state === 'running' || status.state === 'migrating');
  return (
    <Verdict tone={restart && isUp ? 'ok' : 'info'} label="On" fix={disable}>
      {restart ? `Restarts on ${restart.on ?? 'another host'} if ${status.node} fails.` : unconfirmed}
    </Verdict>
  );
};

const Backups = ({ vm, actions }: VmPanelProps) => {
  const name = vm.metadata.fullName;
  const { coverage, isPending } = useCoverage(vm);
  const backups = useVmBackups(name).data?.backups ?? [];
  const verified = backups.find(({ damage, verification }) => damage === null && verification?.outcome === 'passed');
  const [latest] = backups;
  if (coverage === undefined) return <Unknown isError={!isPending} />;
  const { gap } = coverage;
  const devices = coverage.omits?.devices ?? [];
  const isNeeded = vm.spec.needsBackup !== false;
  const fix = gap === 'unverified' && <FixLink href={vmPagePath(name, 'backups')}>Verify a backup</FixLink>;
  return (
    <Verdict
      tone={gap === null ? 'ok' : 'neutral'}
      label={gap === null ? 'Verified' : capitalizeSentence(isNeeded ? BACKUP_GAPS[gap] : 'not needed')}
      fix={
        <Fixes
          subject="backup"
          fix={fix}
          exempt={gap !== null && isNeeded && actions.getAction(vm, 'exemptFromBackup')}
        />
      }
    >
      {gap === 'same-location' && <p>{SAME_LOCATION_ADVICE}</p>}
      {verified && (
        <p>
          Verified backup: <RelativeTime at={verified.takenAt} />
        </p>
      )}
      {latest && latest !== verified && (
        <p>
          Latest backup: <RelativeTime at={latest.takenAt} /> <VerificationMark backup={latest} />
        </p>
      )}
      <p>{describeDisksWithoutBackup(vm)}</p>
      {devices.length > 0 && <p>Backups exclude the data on {devices.join(', ')}.</p>}
      {coverage.isCrashConsistent && <p>Crash-consistent, because no guest agent froze the file systems.</p>}
      <VmPolicyNote name={name} />
    </Verdict>
  );
};

const SecurityGroups = ({ vmName }: { readonly vmName: string }) => {
  const query = useSecurityGroups();
  if (query.data === undefined || query.isError) return <Unknown isError={query.isError} />;
  const matches = query.data.items.flatMap(({ metadata, status }) =>
    status.vms.filter(({ name }) => name === vmName).map(({ warning }) => ({ name: metadata.fullName, warning })),
  );
  if (matches.length === 0)
    return (
      <Verdict
        tone="neutral"
        label="None"
        fix={<FixLink href={pageLink('/networks', { tab: 'security-groups' })}>Choose a group</FixLink>}
      >
        Accepts all traffic from its networks.
      </Verdict>
    );
  const warnings = new Set(matches.flatMap(({ warning }) => warning ?? []));
  return (
    <span className="flex flex-wrap gap-x-2 gap-y-1">
      {matches.map(({ name }) => (
        <SecurityGroupLink key={name} name={name} />
      ))}
      {[...warnings].map((warning) => (
        <WarningText key={warning}>{capitalizeSentence(warning)}</WarningText>
      ))}
    </span>
  );
};
