// The actions on the selected VMs of the list.

import { canManageProject } from '@quorate/core/access/project-access';
import { PlanVmActionInputSchema, toRejectionError, type VmAction } from '@quorate/core/api/vm-plans';
import type { Vm } from '@quorate/core/api/vms';
import { ComputeNameSchema } from '@quorate/core/vms/vm';
import { keepPreviousData, skipToken, useQuery } from '@tanstack/react-query';
import {
  Archive,
  ArrowRightLeft,
  Camera,
  Play,
  Power,
  PowerOff,
  RotateCw,
  ShieldCheck,
  Tags,
  Trash2,
} from 'lucide-react';
import { type ComponentProps, useState } from 'react';
import type { BulkAction } from '../../components/bulk/bulk-action';
import { BulkDialog, ItemList } from '../../components/bulk/bulk-dialog';
import type { Selection } from '../../components/bulk/selection';
import { ReadFailure } from '../../components/failure-notice';
import { toLabels, validateLabelText } from '../../components/form/label-draft';
import { usePageContext } from '../../components/page-context';
import { ProtectDialog } from '../../components/protect-dialog';
import { type ApiClient, useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { useRefreshCompute } from '../../lib/compute-queries';
import { capitalizeSentence, formatCount, formatPlural } from '../../lib/format';
import { useRoles } from '../../lib/project-context';
import { getFullName } from '../../lib/resources';
import type { IdempotencyOptions } from '../../lib/use-api-mutation';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { TextField } from '../../ui/text-field';
import { findUnusedName } from './vm-draft';

/** A text that the user enters once for all VMs. `validate` returns null if the text is valid. */
type Field = {
  readonly label: string;
  readonly placeholder?: string;
  readonly suggest?: (vms: readonly Vm[]) => string;
  readonly validate: (text: string) => string | null;
};

type VmBulkAction = Pick<BulkAction<Vm>, 'consequence' | 'done' | 'icon' | 'isHarmless' | 'verb'> & {
  readonly word?: string;
  /** The action that the server plans. The dialog leaves out the VMs on which it is not possible. */
  readonly planned?: VmAction['type'];
  readonly field?: Field;
  readonly run: (
    api: ApiClient,
    target: { readonly name: string; readonly id: string; readonly text: string },
    idempotency: IdempotencyOptions,
  ) => Promise<unknown>;
};

/** Splits `app=web, canary-` into terms. As in kubectl, a key that ends with a hyphen removes the label. */
const parseLabelTerms = (text: string) =>
  text.split(/\s*,\s*/).map((term) => ({ line: term.replace(/^([^=]+)-$/, '$1'), isRemoved: /^[^=]+-$/.test(term) }));

const validateLabelTerms = (text: string): string | null =>
  text === ''
    ? 'Enter a label.'
    : validateLabelText(
        parseLabelTerms(text)
          .map(({ line }) => line)
          .join('\n'),
      );

const toLabelChanges = (text: string): Record<string, string | null> =>
  Object.fromEntries(
    parseLabelTerms(text).flatMap(({ line, isRemoved }) =>
      Object.entries(toLabels(line)).map(([key, value]) => [key, isRemoved ? null : value]),
    ),
  );

const NOT_POSSIBLE = 'This is not possible for any selected VM.';
const NO_ROLE_FOR_ANY = 'You do not have the developer role in the project of any selected VM.';
const NO_ROLE = "You do not have the developer role in this VM's project.";
/** The first actions are buttons, and the others are in the menu. */
const BUTTON_COUNT = 2;
const ACTIONS: readonly VmBulkAction[] = [
  {
    verb: 'Start',
    done: 'starting',
    icon: Play,
    consequence: 'Each VM is started on its host.',
    isHarmless: true,
    planned: 'start',
    run: (api, { name }, idempotency) => api.vms.start.mutate({ name }, idempotency),
  },
  {
    verb: 'Shut down',
    done: 'shutting down',
    icon: Power,
    consequence: 'A VM that does not shut down within two minutes keeps running.',
    planned: 'shutdown',
    run: (api, { name }, idempotency) => api.vms.stop.mutate({ name }, idempotency),
  },
  {
    verb: 'Reboot',
    done: 'rebooting',
    icon: RotateCw,
    consequence: 'The VMs reboot concurrently, and apply their pending changes.',
    planned: 'reboot',
    run: (api, { name }, idempotency) => api.vms.reboot.mutate({ name }, idempotency),
  },
  {
    verb: 'Power off',
    done: 'powering off',
    icon: PowerOff,
    consequence: 'Each VM stops immediately. Data that a guest has not written to its disks is lost.',
    planned: 'stop',
    run: (api, { name }, idempotency) => api.vms.stop.mutate({ name, force: true }, idempotency),
  },
  {
    verb: 'Snapshot',
    done: 'creating a snapshot',
    icon: Camera,
    consequence: 'Each snapshot contains the disks, and not the memory.',
    isHarmless: true,
    planned: 'snapshot',
    field: {
      label: 'Snapshot name',
      suggest: (vms) =>
        findUnusedName(
          'snapshot',
          vms.flatMap(({ status }) => status.snapshots.map(({ name }) => name)),
        ),
      validate: (text) => ComputeNameSchema.safeParse(text).error?.issues[0]?.message ?? null,
    },
    run: (api, { name, text }, idempotency) => api.vms.snapshot.mutate({ name, snapshot: text }, idempotency),
  },
  {
    verb: 'Back up',
    done: 'being backed up',
    icon: Archive,
    consequence: 'Each VM is backed up to the default destination.',
    isHarmless: true,
    planned: 'backup',
    run: (api, { name }, idempotency) => api.vmBackups.create.mutate({ vm: name }, idempotency),
  },
  {
    verb: 'Label',
    done: 'labeled',
    icon: Tags,
    consequence: 'Other labels are kept. Labels can change the security groups, load balancers and backups of a VM.',
    isHarmless: true,
    field: {
      label: 'Labels to set (key=value) or remove (key-)',
      placeholder: 'env=production, canary-',
      validate: validateLabelTerms,
    },
    run: (api, { name, text }, idempotency) =>
      api.vms.setMetadata.mutate({ name, labels: toLabelChanges(text) }, idempotency),
  },
  {
    verb: 'Migrate',
    done: 'migrating',
    icon: ArrowRightLeft,
    consequence: 'Each VM is migrated to the best other host. A running VM that would need downtime is not migrated.',
    planned: 'migrate',
    run: (api, { name }, idempotency) => api.vms.migrate.mutate({ name }, idempotency),
  },
  {
    verb: 'Delete',
    done: 'being deleted',
    icon: Trash2,
    consequence: 'This cannot be undone. The backups of the VMs are kept.',
    word: 'delete',
    planned: 'delete',
    run: (api, { name, id }, idempotency) =>
      api.vms.delete.mutate({ name, confirm: name, expectedId: id }, idempotency),
  },
];

/** `vms` are captured at the time of the click, because the list keeps changing. */
type Request = { readonly action: VmBulkAction; readonly vms: readonly Vm[] };

/** Keep this component mounted while nothing is selected, so that the dialog can show the result. */
export const VmBulkActions = ({ selection }: { readonly selection: Selection<Vm> }) => {
  const roles = useRoles();
  const [request, setRequest] = useState<Request | null>(null);
  const [vmsToProtect, setVmsToProtect] = useState<readonly Vm[] | null>(null);
  const roleReason = useManageableNames(selection.selected).length === 0 ? NO_ROLE_FOR_ANY : null;
  const disabledReason = usePageContext().disabledReasonFor('developer') ?? roleReason;
  const offered = ACTIONS.filter(({ planned }) => roles.role !== 'member' || planned !== 'migrate');
  const items = offered.map((action) => {
    const { verb, icon, planned } = action;
    return {
      label: `${verb}…`,
      icon,
      isDanger: planned === 'delete',
      disabledReason,
      onSelect: () => setRequest({ action, vms: selection.selected }),
    };
  });
  return (
    <>
      {selection.selected.length > 0 && (
        <div role="group" aria-label="Selected VMs" className="ml-auto flex flex-wrap items-center gap-2">
          <span className="text-xs text-soft">{formatCount(selection.selected.length)} selected</span>
          {items.slice(0, BUTTON_COUNT).map(({ label, icon, disabledReason, onSelect }) => (
            <Button key={label} size="small" icon={icon} disabledReason={disabledReason} onClick={onSelect}>
              {label}
            </Button>
          ))}
          <Button
            size="small"
            icon={ShieldCheck}
            disabledReason={disabledReason}
            onClick={() => setVmsToProtect(selection.selected)}
          >
            Protect…
          </Button>
          <ActionMenu name="the selected VMs" actions={items.slice(BUTTON_COUNT)} />
        </div>
      )}
      {vmsToProtect && <BulkProtectDialog vms={vmsToProtect} onClose={() => setVmsToProtect(null)} />}
      {request && <VmBulkDialog {...request} selection={selection} onClose={() => setRequest(null)} />}
    </>
  );
};

type DialogProps = Request & { readonly selection: Selection<Vm>; readonly onClose: () => void };

/** A plan is rejected as a whole if it names a VM in whose project the user is not a developer. */
const useManageableNames = (vms: readonly Vm[]): string[] => {
  const roles = useRoles();
  return vms.filter(({ metadata }) => canManageProject(roles, metadata.project)).map(getFullName);
};

/** Returns the selected VMs to which an action applies, and a line for each of them and for each VM that is left out. */
const useBulkPlan = (vms: readonly Vm[], action: object | null, isStarted: boolean) => {
  const names = useManageableNames(vms);
  const input = PlanVmActionInputSchema.safeParse({ names, action }).data;
  // The list must not change while the user confirms it, so the plan is not followed.
  const options = { enabled: !isStarted, staleTime: Number.POSITIVE_INFINITY, gcTime: 0, retry: false };
  const query = useQuery(
    useTRPC().vms.planAction.queryOptions(input ?? skipToken, { ...options, placeholderData: keepPreviousData }),
  );
  const rows = vms.map((vm) => {
    const name = getFullName(vm);
    const { rejection, effects } = query.data?.vms.find((plan) => plan.name === name) ?? {};
    const error = names.includes(name) ? rejection && toApiFailure(toRejectionError(rejection)).message : NO_ROLE;
    return { vm, key: name, name, detail: effects?.join(' '), error: error ?? undefined };
  });
  const included = rows.filter(({ error }) => error === undefined);
  return { query, included, leftOut: rows.filter((row) => !included.includes(row)) };
};

const LeftOut = ({ rows }: Pick<ComponentProps<typeof ItemList>, 'rows'>) =>
  rows.length > 0 && (
    <>
      <h3 className="font-semibold">Left out</h3>
      <ItemList label="Left out" rows={rows} />
    </>
  );

const BulkProtectDialog = ({ vms, onClose }: Pick<DialogProps, 'vms' | 'onClose'>) => {
  const { included, leftOut } = useBulkPlan(vms, null, false);
  return (
    <ProtectDialog names={included.map(({ name }) => name)} onClose={onClose}>
      <LeftOut rows={leftOut} />
    </ProtectDialog>
  );
};

const VmBulkDialog = ({ action: { field, run, word, planned, ...action }, vms, selection, onClose }: DialogProps) => {
  const api = useApi();
  const refresh = useRefreshCompute();
  const disabledReason = usePageContext().disabledReasonFor('developer');
  const [entered, setEntered] = useState(field?.suggest?.(vms) ?? '');
  const text = entered.trim();
  const problem = field?.validate(text) ?? null;
  const error = problem && capitalizeSentence(problem);
  const [isStarted, setIsStarted] = useState(false);
  const plannedAction = planned ? { type: planned, ...(planned === 'snapshot' && { snapshot: text }) } : null;
  const { query, included, leftOut } = useBulkPlan(vms, plannedAction, isStarted);
  const planReason = query.isFetching ? 'The preview is loading.' : included.length === 0 ? NOT_POSSIBLE : null;
  const content = (
    <>
      <ReadFailure error={query.error} subject="The preview" />
      {included.length > 0 && <ItemList label="Selected items" rows={included} />}
      <LeftOut rows={leftOut} />
    </>
  );
  const count = `${leftOut.length > 0 ? `${included.length} of ` : ''}${formatPlural(vms.length, 'VM')}`;
  return (
    <BulkDialog
      action={{
        ...action,
        word: word ?? null,
        run: ({ metadata: { fullName: name, id } }, idempotency) => run(api, { name, id, text }, idempotency),
      }}
      items={included.map(({ vm }) => vm)}
      preview={{ title: `${action.verb} ${count}?`, content }}
      noun="VM"
      getKey={selection.getKey}
      getName={getFullName}
      disabledReason={disabledReason ?? error ?? planReason}
      onStart={() => setIsStarted(true)}
      onSettled={() => {
        selection.clear();
        refresh();
      }}
      onClose={onClose}
    >
      {field && (
        <TextField
          label={field.label}
          mono
          autoComplete="off"
          autoCapitalize="none"
          placeholder={field.placeholder}
          value={entered}
          error={text === '' ? null : error}
          onValue={setEntered}
        />
      )}
    </BulkDialog>
  );
};
