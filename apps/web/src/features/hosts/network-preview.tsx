// The preview of a network change.

import { DEFAULT_TRIAL_SECONDS } from '@quorate/core/api/host-networks';
import type { NetworkPlan } from '@quorate/core/hosts/network/plan';
import { CHANGE_ACTIONS, describeSafety } from '@quorate/core/hosts/network/text';
import { Network } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import { refreshTasks } from '../../components/tasks/task-queries';
import { WarningText } from '../../ui/warning-text';

export const PlanChanges = ({ plan }: { readonly plan: NetworkPlan }) => (
  <>
    <ul aria-label={`Changes on ${plan.host}`} className="flex flex-col gap-2">
      {plan.changes.map(({ name, action, settings }) => (
        <li key={name}>
          <span className="font-medium">
            {CHANGE_ACTIONS[action]} {name}
          </span>
          {settings.map(({ setting, before, after }) => (
            <span key={setting} className="block pl-4 font-mono text-xs wrap-anywhere">
              {setting}: {before && `${before} → `}
              {after || 'none'}
            </span>
          ))}
        </li>
      ))}
    </ul>
    {plan.warnings.map((warning) => (
      <WarningText key={warning}>{warning}</WarningText>
    ))}
  </>
);

type ApplyProps = {
  readonly plan: NetworkPlan;
  readonly onStarted: (taskId: string) => void;
  readonly onClose: () => void;
};

export const ApplyNetworkDialog = ({ plan, onStarted, onClose }: ApplyProps) => (
  <ConfirmDialog
    title={`Change the network of ${plan.host}?`}
    verb="Apply"
    cancelLabel="Back"
    icon={Network}
    variant="primary"
    rule="admin"
    disabledReason={plan.changes.length === 0 ? 'The host already has this configuration.' : null}
    request={(api) => api.hostNetworks.change.mutate}
    input={{ name: plan.host, config: plan.config, baseRevision: plan.baseRevision }}
    refresh={(trpc) => [trpc.hosts.pathFilter(), ...refreshTasks(trpc)]}
    errorTitle="Failed to start the change"
    onDone={({ id }) => onStarted(id)}
    onClose={onClose}
  >
    {plan.changes.length === 0 ? (
      <p>The host already has this configuration.</p>
    ) : (
      <>
        <PlanChanges plan={plan} />
        <Consequences lines={describeSafety([plan], DEFAULT_TRIAL_SECONDS)} />
        <details>
          <summary className="w-fit rounded-sm font-medium text-accent select-none">Files of systemd-networkd</summary>
          {plan.files.map(({ name, text }) => (
            <pre
              key={name}
              className="mt-2 rounded-md bg-raised p-2 font-mono text-xs whitespace-pre-wrap wrap-anywhere"
            >
              {`/etc/systemd/network/${name}\n\n${text ?? 'This file is deleted.'}`}
            </pre>
          ))}
        </details>
      </>
    )}
  </ConfirmDialog>
);
