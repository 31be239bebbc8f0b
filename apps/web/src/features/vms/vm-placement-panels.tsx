import type { NodeVerdict } from '@quorate/core/api/placement';
import { type UpdateVmInput, UpdateVmInputSchema, type Vm } from '@quorate/core/api/vms';
import { getBlockedReason } from '@quorate/core/descriptions/blocked-operations';
import { listPlacementRules, mergePlacementRules } from '@quorate/core/vms/placement-rules';
import { useQuery } from '@tanstack/react-query';
import { Pencil, Save } from 'lucide-react';
import { useState } from 'react';
import { FormText, FormTextArea } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toList, toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import { Help } from '../../components/help';
import { HostLink } from '../../components/host-link';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { useComputeMutation } from '../../lib/compute-queries';
import { LIVE } from '../../lib/query-options';
import { toPatchInput, toUpdateInput } from '../../lib/resources';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { PLACEMENT_RULES } from './create-vm-sections';

const VERDICT_TONES = { chosen: 'ok', suitable: 'info', rejected: 'neutral' } as const;

/** The Placement tab of a VM: its placement rules, and why the scheduler would choose or reject each node now. */
export const VmPlacementPanels = ({ vm }: { readonly vm: Vm }) => {
  const trpc = useTRPC();
  const query = useQuery(trpc.vms.explain.queryOptions({ name: vm.metadata.fullName }, LIVE));
  const nodes = query.data?.nodes ?? [];
  const placement = mergePlacementRules(undefined, { ...vm.spec.placement, spread: vm.spec.spread });
  const rules = placement ? listPlacementRules(placement) : [];
  const disabledReason = usePageContext().disabledReasonFor('developer') ?? getBlockedReason(vm, 'edit');
  const [isEditing, setIsEditing] = useState(false);
  const actions = (
    <Button size="small" icon={Pencil} disabledReason={disabledReason} onClick={() => setIsEditing(true)}>
      Edit rules…
    </Button>
  );
  return (
    <>
      <Panel
        title="Placement rules"
        note={<Help topic="placement" to="guides/vm-migration#vm-placement" />}
        actions={actions}
      >
        {rules.length === 0 ? (
          <p className="text-soft">None</p>
        ) : (
          <dl className="flex flex-wrap gap-x-8 gap-y-4 wrap-anywhere">
            {rules.map(([kind, rule]) => (
              <Fact key={`${kind} ${rule}`} name={kind}>
                {rule}
              </Fact>
            ))}
          </dl>
        )}
      </Panel>
      {isEditing && <RulesDialog vm={vm} onClose={() => setIsEditing(false)} />}
      <Panel
        title="Hosts"
        note={<Help topic="the ranks" text="Where the VM could run now. Rank 1 is the best host." />}
        flush
      >
        <ListState query={query} subject="The placement" isEmpty={nodes.length === 0}>
          <DataTable label="Placement by host" rows={nodes} getRowId={({ node }) => node} columns={VERDICT_COLUMNS} />
        </ListState>
      </Panel>
    </>
  );
};

const VerdictCell = ({ verdict, rank }: NodeVerdict) => {
  const isNoLongerSuitable = verdict === 'chosen' && rank === null;
  return (
    <>
      <StatusLabel tone={isNoLongerSuitable ? 'warning' : VERDICT_TONES[verdict]}>{verdict}</StatusLabel>
      {rank !== null && <span className="ml-2 text-xs whitespace-nowrap text-soft">rank {rank}</span>}
      {isNoLongerSuitable && <span className="block text-xs text-soft">The VM could not start here now.</span>}
    </>
  );
};

const VERDICT_COLUMNS: readonly Column<NodeVerdict>[] = [
  {
    header: 'Host',
    cell: ({ node }) => (
      <span className="whitespace-nowrap">
        <HostLink name={node} />
      </span>
    ),
  },
  { header: 'Result', cell: (verdict) => <VerdictCell {...verdict} /> },
  {
    header: 'Reasons',
    cell: ({ reasons }) =>
      reasons.map((reason) => (
        <span key={reason} className="block wrap-anywhere">
          {reason}
        </span>
      )),
  },
];

type RuleName = (typeof PLACEMENT_RULES)[number][0];
const mapRules = <T,>(getValue: (name: RuleName) => T) =>
  Object.fromEntries(PLACEMENT_RULES.map(([name]) => [name, getValue(name)])) as Record<RuleName, T>;

const RulesDialog = ({ vm, onClose }: { readonly vm: Vm; readonly onClose: () => void }) => {
  const api = useApi();
  const [opened] = useState(vm);
  const { form, control, toEdit } = useApiForm({
    schema: UpdateVmInputSchema,
    defaultValues: {
      ...mapRules((name) => vm.spec.placement?.[name]?.join('\n') ?? ''),
      spread: vm.spec.spread?.join(', ') ?? '',
    },
    fields: Object.fromEntries(PLACEMENT_RULES.map(([name]) => [`placement.${name}`, name])),
    toInput: (values) => {
      const placement = mapRules((name) => values[name].split('\n').flatMap((line) => toOptional(line) ?? []));
      return toUpdateInput(vm, { spec: { placement, spread: toList(values.spread) } });
    },
  });
  const edit = useComputeMutation({
    run: (input: UpdateVmInput, idempotency) => api.vms.update.mutate(input, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Edit the placement rules of ${vm.metadata.fullName}`}
      description="Enter one label selector per line. The rules apply to the next migration or failover."
      verb="Save"
      icon={Save}
      disabledReason={form.formState.isDirty ? null : 'There are no changes to save.'}
      mutation={edit}
      errorTitle="Failed to update the VM"
      onSubmit={(input) => edit.mutate(toPatchInput({ opened, latest: [vm] }, toEdit(input)))}
      onClose={onClose}
    >
      <div className="grid items-start gap-3 sm:grid-cols-2">
        {PLACEMENT_RULES.map(([name, label, placeholder, hint]) => (
          <FormTextArea
            key={name}
            control={control}
            name={name}
            label={label}
            rows={2}
            placeholder={placeholder}
            hint={hint}
          />
        ))}
      </div>
      <FormText
        control={control}
        name="spread"
        label="Keep apart from these VMs"
        autoComplete="off"
        placeholder="web-1, web-2"
      />
    </FormDialog>
  );
};
