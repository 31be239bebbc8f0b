// The summary next to the Create VM form: what will be created, and what will apply to it.

import { toQuotaLimits } from '@quorate/core/projects/project';
import { MIB } from '@quorate/core/units';
import type { UseQueryResult } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import { toLabels } from '../../components/form/label-draft';
import { OsLogo } from '../../components/os-logo';
import { QUOTAS, QuotaMeter } from '../../components/project-components';
import { useLoadBalancers, useNetworks, useSecurityGroups, useVmBackupPolicies } from '../../lib/compute-queries';
import { formatBytes, formatPlural } from '../../lib/format';
import { useProjects } from '../../lib/project-context';
import { findResource } from '../../lib/resources';
import { Fact } from '../../ui/fact';
import { WarningText } from '../../ui/warning-text';
import {
  type Effect,
  type PlannedVm,
  predictBackupPolicies,
  predictLoadBalancers,
  predictSecurityGroups,
} from './create-vm-effects';
import type { LabeledChoice } from './image-choices';
import { gibToBytes, type VmDraft } from './vm-draft';

type SummaryProps = {
  readonly draft: VmDraft;
  readonly image: LabeledChoice | undefined;
  readonly project: string;
  readonly haProblem: string | null;
};

export const CreateVmSummary = ({ draft, image, project, haProblem }: SummaryProps) => {
  const networks = useNetworks().data?.items;
  const vm: PlannedVm = {
    project,
    labels: toLabels(draft.labels),
    isolated: draft.isolated === 'on',
    nics: draft.nics.map(({ network: name, securityGroups }) => ({
      network: { name, type: findResource(networks, name)?.spec.type === 'bridge' ? 'bridge' : 'overlay' },
      securityGroups,
    })),
  };
  const cpus = Number(draft.cpus);
  const memoryBytes = Number(draft.memoryMib) * MIB;
  const disks = [draft.diskGib, ...draft.disks.map(({ sizeGib }) => sizeGib)];
  return (
    <>
      <div className="flex items-center gap-3">
        <OsLogo image={image?.name} isIso={image?.format === 'iso'} className="size-8" />
        <div className="min-w-0 wrap-anywhere">
          <p className="font-semibold">{draft.name || 'No name'}</p>
          <p className="text-xs text-soft">{image?.label ?? 'Empty disk'}</p>
        </div>
      </div>
      <dl className="grid grid-cols-[auto_minmax(0,1fr)] gap-x-4 gap-y-1.5 wrap-anywhere">
        <Row name="Size">
          {cpus > 0 && memoryBytes > 0 ? `${formatPlural(cpus, 'vCPU')}, ${formatBytes(memoryBytes)}` : 'Not valid'}
        </Row>
        <Row name="Disks">{disks.map((size) => (size === '' ? 'Image size' : `${size} GiB`)).join(', ')}</Row>
        <Row name="Networks">{draft.nics.map(({ network }) => network).join(', ') || 'None'}</Row>
        <Row name="Host">{draft.node || 'Automatic'}</Row>
        <Row name="HA">
          {draft.ha && haProblem !== null ? <WarningText>Not possible</WarningText> : formatSwitch(draft.ha ?? false)}
        </Row>
      </dl>
      <dl className="flex flex-col gap-3 border-t border-line pt-3">
        <EffectFact name="Security groups" query={useSecurityGroups()} predict={predictSecurityGroups} vm={vm} />
        <EffectFact name="Load balancers" query={useLoadBalancers()} predict={predictLoadBalancers} vm={vm} />
        <EffectFact name="Backup policies" query={useVmBackupPolicies()} predict={predictBackupPolicies} vm={vm} />
      </dl>
      <QuotaPreview draft={draft} projectName={project} />
    </>
  );
};

const formatSwitch = (isOn: boolean): string => (isOn ? 'On' : 'Off');

const Row = ({ name, children }: { readonly name: string; readonly children: ReactNode }) => (
  <>
    <dt className="text-soft">{name}</dt>
    <dd className="flex justify-end text-right">{children}</dd>
  </>
);

type EffectProps<Item> = {
  readonly name: string;
  readonly query: Pick<UseQueryResult<{ readonly items: readonly Item[] }>, 'data' | 'isError'>;
  readonly predict: (items: readonly Item[], vm: PlannedVm) => Effect;
  readonly vm: PlannedVm;
};

const EffectFact = <Item,>({ name, query, predict, vm }: EffectProps<Item>) => {
  if (query.data === undefined)
    return <Fact name={name}>{query.isError ? 'Unknown, because the list could not be loaded' : 'Loading…'}</Fact>;
  const { names, warning } = predict(query.data.items, vm);
  return (
    <Fact name={name}>
      <span className="block wrap-anywhere">{names.join(', ') || 'None'}</span>
      {warning !== null && <WarningText>{warning}</WarningText>}
    </Fact>
  );
};

/** Shows the project's quota use, and warns if the new VM would exceed a quota. Renders nothing without quotas. */
const QuotaPreview = ({ draft, projectName }: { readonly draft: VmDraft; readonly projectName: string }) => {
  const project = findResource(useProjects().data?.items, projectName);
  if (project === undefined) return null;
  const limits = toQuotaLimits(project.spec.quota);
  const limited = QUOTAS.filter(({ key }) => limits[key] !== null);
  if (limited.length === 0) return null;
  const requested = {
    vms: 1,
    cpus: Number(draft.cpus),
    memoryBytes: Number(draft.memoryMib) * MIB,
    diskBytes: draft.disks.reduce((sum, { sizeGib }) => sum + gibToBytes(sizeGib), gibToBytes(draft.diskGib)),
  };
  const exceeded = limited.filter(({ key }) => project.status.used[key] + requested[key] > (limits[key] ?? 0));
  return (
    <div className="flex flex-col gap-2 border-t border-line pt-3 text-xs">
      <p className="font-medium">Current quota use</p>
      <p role="status" className="text-warning empty:hidden">
        {exceeded.length > 0 && `This VM would exceed the quota for: ${exceeded.map(({ label }) => label).join(', ')}.`}
      </p>
      <dl className="grid grid-cols-2 gap-3">
        {limited.map((quota) => (
          <Fact key={quota.key} name={quota.label}>
            <QuotaMeter project={project} quota={quota} />
          </Fact>
        ))}
      </dl>
    </div>
  );
};
