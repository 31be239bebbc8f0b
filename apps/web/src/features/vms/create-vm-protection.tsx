// The section of the Create VM page for high availability and backups.

import type { VmBackupPolicy } from '@quorate/core/api/vm-backup-policies';
import { describePolicyRetention } from '@quorate/core/descriptions/vm-backup-policy';
import { toMatchingLabels } from '@quorate/core/resources/label-selector';
import type { Labels } from '@quorate/core/resources/metadata';
import { Plus } from 'lucide-react';
import { useFormContext } from 'react-hook-form';
import { ReadFailure } from '../../components/failure-notice';
import { FieldError } from '../../components/form/fields';
import { toLabels, toLabelText } from '../../components/form/label-draft';
import { Help } from '../../components/help';
import { usePageContext } from '../../components/page-context';
import { useAllowedPools, useLoadBalancers, useSecurityGroups, useVmBackupPolicies } from '../../lib/compute-queries';
import { describeTiming } from '../../lib/describe-timing';
import { formatList } from '../../lib/format';
import { findResource } from '../../lib/resources';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Skeleton } from '../../ui/skeleton';
import { WarningText } from '../../ui/warning-text';
import { describeLabelEffects, selects } from './create-vm-effects';
import { Section } from './create-vm-sections';
import { describeFencing } from './describe-vm';
import type { VmDraft } from './vm-draft';
import type { StoragePlan } from './vm-plan';

type ProtectionProps = {
  readonly project: string;
  readonly draft: VmDraft;
  readonly plan: StoragePlan;
  readonly onCreatePolicy: () => void;
};

export const ProtectionSection = ({ project, draft, plan, onCreatePolicy }: ProtectionProps) => {
  const { disabledReasonFor } = usePageContext();
  const query = useVmBackupPolicies();
  const policies = query.data?.items.filter(({ metadata }) => metadata.project === project);
  return (
    <Section
      title="Protection"
      note={
        <span className="-my-1 ml-auto">
          <Button
            size="small"
            icon={Plus}
            disabledReason={disabledReasonFor('developer', project)}
            onClick={onCreatePolicy}
          >
            Create backup policy…
          </Button>
        </span>
      }
    >
      <HaCheckbox draft={draft} plan={plan} />
      <div role="group" aria-label="Backup" className="flex flex-col gap-2 empty:hidden">
        <ReadFailure error={query.error} subject="The backup policies" hasStaleData={policies !== undefined} />
        {query.isPending && <Skeleton className="h-9" />}
        {policies?.map((policy) => (
          <PolicyCheckbox key={policy.metadata.id} policy={policy} project={project} />
        ))}
      </div>
    </Section>
  );
};

const HaCheckbox = ({ draft, plan: { haPool, haProblem: problem } }: Pick<ProtectionProps, 'draft' | 'plan'>) => {
  const { setValue } = useFormContext<VmDraft>();
  const ha = draft.ha ?? false;
  const pool = findResource(useAllowedPools(), haPool ?? undefined);
  const description = ha && pool !== undefined ? describeFencing(pool) : 'HA stores the disks in a shared pool.';
  return (
    <>
      <div className="flex items-center gap-1">
        <Checkbox checked={ha} disabled={problem !== null && !ha} onChange={(isChecked) => setValue('ha', isChecked)}>
          High availability: restart the VM if its host fails
          {problem && !ha && <span className="block text-xs text-soft">{problem}</span>}
        </Checkbox>
        <Help topic="high availability" text={description} to="guides/vm-high-availability" />
      </div>
      <FieldError message={(ha && problem) || undefined} />
    </>
  );
};

/** A policy selects VMs by label, so the checkbox shows whether the labels match, and changes the labels. */
const PolicyCheckbox = ({ policy, project }: { readonly policy: VmBackupPolicy; readonly project: string }) => {
  const { watch, setValue } = useFormContext<VmDraft>();
  const { selector, schedule, retention, isPaused } = policy.spec;
  const labels = toLabels(watch('labels'));
  const isSelected = selects(policy, { project, labels });
  const required = toMatchingLabels(selector, {}) ?? {};
  const toggled = isSelected
    ? Object.fromEntries(Object.entries(labels).filter(([key]) => !Object.hasOwn(required, key)))
    : toMatchingLabels(selector, labels);
  const canToggle = !isPaused && toggled !== null && selects(policy, { project, labels: toggled }) !== isSelected;
  const balancers = useLoadBalancers().data?.items ?? [];
  const groups = useSecurityGroups().data?.items ?? [];
  const change = { project, before: labels, after: toggled ?? labels };
  const effects = canToggle ? describeLabelEffects({ balancers, groups }, change) : null;
  const describeSelection = (): string => {
    if (isPaused) return 'The policy is paused, so it creates no backups.';
    if (selector.trim() === '') return 'The policy selects all VMs of the project.';
    return isSelected || toggled === null ? `The policy selects ${selector}.` : describeLabelChanges(labels, toggled);
  };
  return (
    <Checkbox
      checked={isSelected && !isPaused}
      disabled={!canToggle}
      onChange={() => setValue('labels', toLabelText(toggled ?? labels))}
    >
      Back up with policy {policy.metadata.name}{' '}
      <span title={`Keeps the ${describePolicyRetention(retention)}.`} className="ml-2 text-xs text-soft wrap-anywhere">
        {describeTiming(schedule)}. {describeSelection()}
      </span>
      {effects !== null && (
        <WarningText>{`${isSelected ? 'Clearing' : 'Selecting'} this option also ${effects}.`}</WarningText>
      )}
    </Checkbox>
  );
};

const describeLabelChanges = (before: Labels, after: Labels): string => {
  const set = Object.entries(after)
    .filter(([key, value]) => before[key] !== value)
    .map(([key, value]) => `sets the label ${key}=${value}`);
  const removed = Object.keys(before)
    .filter((key) => !Object.hasOwn(after, key))
    .map((key) => `removes the label ${key}`);
  return `This option ${formatList([...set, ...removed])}.`;
};
