// The action Protect: shows its plan, starts the operation and follows it.

import { isTaskOpen, type Task } from '@quorate/core/api/tasks';
import { MAX_PROTECTED_VMS, type PlannedProtection, type ProtectionProblem } from '@quorate/core/api/vm-protection';
import {
  describeNewPolicy,
  describePlannedBackup,
  describePlannedHa,
  hasPlannedChange,
  listProtectionDowntime,
  withoutDowntime,
} from '@quorate/core/safety/describe-protection';
import { useQuery } from '@tanstack/react-query';
import { ShieldCheck } from 'lucide-react';
import { type ReactNode, useEffect, useEffectEvent, useState } from 'react';
import { useApi } from '../lib/api-context';
import { useRefreshCompute } from '../lib/compute-queries';
import { capitalizeSentence, formatPlural } from '../lib/format';
import { pageLink } from '../lib/page-link';
import { useProjectOptions } from '../lib/project-context';
import { Button } from '../ui/button';
import { Checkbox } from '../ui/checkbox';
import { Dialog } from '../ui/dialog';
import { Notice } from '../ui/notice';
import { ProgressBar } from '../ui/progress-bar';
import { ClusterLink } from './compute-components';
import { ConfirmDialog } from './confirm-dialog';
import { ReadFailure } from './failure-notice';
import { TaskCard } from './tasks/task-details';
import { useOperations } from './tasks/task-queries';

type ProtectDialogProps = {
  /** Full names. By default, the plan has each VM of the selected project that lacks a part of the protection. */
  readonly names?: readonly string[] | undefined;
  /** Moves all disks to this pool. By default, only VMs with local disks move, to the default shared pool. */
  readonly pool?: string | undefined;
  /** Shown below the planned VMs. */
  readonly children?: ReactNode;
  readonly onClose: () => void;
};
type PlanInput = { names: string[] | undefined; pool: string | undefined; ha: boolean; backup: boolean };

const FIXES = {
  'no-shared-pool': <ClusterLink href={pageLink('/storage')}>Set up shared storage.</ClusterLink>,
  'no-destination': (
    <ClusterLink href={pageLink('/backups', { tab: 'destinations' })}>Add a backup destination.</ClusterLink>
  ),
  other: null,
} satisfies Record<ProtectionProblem['reason'], unknown>;

export const ProtectDialog = (props: ProtectDialogProps) => {
  const [task, setTask] = useState<Task | null>(null);
  return task ? <ProgressStep started={task} onClose={props.onClose} /> : <PlanStep {...props} onStarted={setTask} />;
};

/** The user confirms what is shown, so the plan is not refreshed. */
const usePlan = (input: PlanInput) => {
  const api = useApi();
  const selected = useProjectOptions().trpc.context.project;
  const project = input.names === undefined && input.pool === undefined ? selected : undefined;
  return useQuery({
    queryKey: ['vm-protection-plan', project, input],
    queryFn: ({ signal }) => api.vms.planProtection.mutate(input, { signal, context: { project } }),
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });
};

type PlanStepProps = ProtectDialogProps & { readonly onStarted: (task: Task) => void };

const PlanStep = ({ names, pool, children, onStarted, onClose }: PlanStepProps) => {
  const [parts, setParts] = useState({ ha: true, backup: true });
  const [acceptsDowntime, setAcceptsDowntime] = useState(false);
  const [omitted, setOmitted] = useState<readonly string[]>([]);
  const { data: plan, error } = usePlan({ names: names?.slice(0, MAX_PROTECTED_VMS), pool, ...parts });
  const isPicked = ({ name }: PlannedProtection): boolean => !omitted.includes(name);
  const downtime = listProtectionDowntime(plan?.vms.filter(isPicked) ?? []);
  const vms = plan?.vms.map((vm) => (acceptsDowntime ? vm : withoutDowntime(vm))) ?? [];
  const changed = vms.filter(isPicked).filter(hasPlannedChange);
  const idleReason = plan === undefined ? 'The plan is not available yet.' : 'The plan changes nothing.';
  return (
    <ConfirmDialog
      title={names?.length === 1 ? `Protect ${names[0]}` : 'Protect VMs'}
      alert={false}
      verb={changed.length > 1 ? `Protect ${changed.length} VMs` : 'Protect'}
      icon={ShieldCheck}
      variant="primary"
      rule="developer"
      disabledReason={changed.length === 0 ? idleReason : null}
      request={(api) => api.vms.protect.mutate}
      input={{
        ...parts,
        names: changed.map(({ name }) => name),
        pool,
        confirmed: acceptsDowntime ? downtime : [],
        zone: Intl.DateTimeFormat().resolvedOptions().timeZone,
      }}
      refresh="compute"
      errorTitle="Failed to protect the VMs"
      onDone={(task) => onStarted(task)}
      onClose={onClose}
    >
      <div className="flex flex-wrap gap-x-6 gap-y-2">
        <Checkbox checked={parts.ha} onChange={(ha) => setParts({ ...parts, ha })}>
          Restart on another host after a failure (HA)
        </Checkbox>
        <Checkbox checked={parts.backup} onChange={(backup) => setParts({ ...parts, backup })}>
          Scheduled backups
        </Checkbox>
      </div>
      <ReadFailure error={error} subject="The plan" />
      {plan === undefined && !error && <ProgressBar label="Planning" percent={null} />}
      {plan?.vms.length === 0 && <p className="text-soft">No VM needs further protection.</p>}
      {vms.length > 0 && (
        <ul aria-label="Plan" className="divide-y divide-line rounded-lg border border-line wrap-anywhere">
          {vms.map((vm) => (
            <PlannedVm
              key={vm.name}
              vm={vm}
              isPicked={isPicked(vm)}
              onPick={(isOn) => setOmitted(isOn ? omitted.filter((name) => name !== vm.name) : [...omitted, vm.name])}
            />
          ))}
        </ul>
      )}
      {children}
      {plan?.newPolicies.map((name) => (
        <p key={name} className="text-soft">
          {describeNewPolicy(name)}
        </p>
      ))}
      {(plan?.isPartial || (names?.length ?? 0) > MAX_PROTECTED_VMS) && (
        <p className="text-soft">Only the first {MAX_PROTECTED_VMS} VMs are planned.</p>
      )}
      {plan?.warnings.map((warning) => (
        <Notice key={warning} tone="warning" title={warning} />
      ))}
      {downtime.length > 0 && (
        <Checkbox checked={acceptsDowntime} onChange={setAcceptsDowntime}>
          Accept downtime for {formatPlural(downtime.length, 'VM')}:{' '}
          {downtime.map(({ name, method }) => `${name} (${method})`).join(', ')}
        </Checkbox>
      )}
    </ConfirmDialog>
  );
};

type PlannedVmProps = {
  readonly vm: PlannedProtection;
  readonly isPicked: boolean;
  readonly onPick: (isPicked: boolean) => void;
};

const PlannedVm = ({ vm, isPicked, onPick }: PlannedVmProps) => (
  <li className="flex flex-col gap-1 px-3 py-2">
    <Checkbox checked={isPicked} onChange={onPick}>
      <span className="font-medium">{vm.name}</span>
    </Checkbox>
    {isPicked && (
      <dl className="ml-6.5 grid grid-cols-[4rem_minmax(0,1fr)] gap-x-2 gap-y-0.5">
        <PlannedPart name="HA" text={describePlannedHa(vm)} problem={vm.ha.problem} />
        <PlannedPart name="Backups" text={describePlannedBackup(vm)} problem={vm.backup.problem} />
      </dl>
    )}
  </li>
);

type PlannedPartProps = { readonly name: string; readonly text: string; readonly problem: ProtectionProblem | null };

const PlannedPart = ({ name, text, problem }: PlannedPartProps) => (
  <>
    <dt className="text-soft">{name}</dt>
    <dd>
      {text}
      {problem && (
        <span className="block text-warning">
          {capitalizeSentence(problem.message)}. {FIXES[problem.reason]}
        </span>
      )}
    </dd>
  </>
);

const ProgressStep = ({ started, onClose }: { readonly started: Task; readonly onClose: () => void }) => {
  const task = useOperations().find(({ id }) => id === started.id) ?? started;
  const isOpen = isTaskOpen(task);
  const refresh = useEffectEvent(useRefreshCompute());
  useEffect(() => {
    if (!isOpen) refresh();
  }, [isOpen]);
  const footer = <Button onClick={onClose}>{isOpen ? 'Continue in the background' : 'Done'}</Button>;
  return (
    <Dialog open title="Protect" footer={footer} onClose={onClose}>
      <TaskCard task={task} />
    </Dialog>
  );
};
