import { type SecurityGroup, securityGroupKind } from '@quorate/core/api/security-groups';
import { DIRECTIONS, type Direction, type RulePeer } from '@quorate/core/networks/security-rules';
import { Plus, Shield, X } from 'lucide-react';
import { useFieldArray, useFormContext } from 'react-hook-form';
import { AdvancedOptions } from '../../components/form/advanced-options';
import { FormCheckbox, FormSelect, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { validateLabelText } from '../../components/form/label-draft';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useVmChoice, VmChoiceFields } from '../../components/form/vm-choice';
import { checkVmChoice } from '../../components/form/vm-choice-draft';
import { useToFullName } from '../../components/project-components';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useSecurityGroups } from '../../lib/compute-queries';
import { capitalize } from '../../lib/format';
import { toEditInput, withFullName } from '../../lib/resources';
import { Button } from '../../ui/button';
import { IconButton } from '../../ui/icon-button';
import { MetadataFields } from './network-components';
import { type GroupDraft, hasPorts, NEW_RULE, toGroupDraft, toGroupInput } from './security-group-draft';

const PROTOCOLS = [
  { value: 'tcp', label: 'TCP' },
  { value: 'udp', label: 'UDP' },
  { value: 'icmp', label: 'ICMP' },
  { value: 'vrrp', label: 'VRRP' },
  { value: 'any', label: 'Any' },
];
const COMMON_PEERS = [
  { value: 'network', label: "The VM's network" },
  { value: 'selector', label: 'VMs by label' },
  { value: 'cidr', label: 'Address range' },
  { value: 'any', label: 'Anywhere' },
];
const PEER_SELECTS = {
  inbound: { label: 'Source', options: [...COMMON_PEERS, { value: 'proxy', label: 'Proxy' }] },
  outbound: { label: 'Destination', options: [...COMMON_PEERS, { value: 'load-balancer', label: 'Load balancer' }] },
};
const PEER_FIELDS: Partial<Record<RulePeer['type'], { readonly label: string; readonly placeholder: string }>> = {
  selector: { label: 'Label selector', placeholder: 'app=web' },
  cidr: { label: 'CIDR block', placeholder: '192.0.2.0/24' },
  'load-balancer': { label: 'Load balancer name', placeholder: 'web' },
};
const DIRECTION_HINTS = {
  inbound:
    'Only connections that match a rule are accepted. Load balancers, port forwards and quorate ssh connect from the source Proxy.',
  outbound: 'The VMs can open only connections that match a rule.',
};

type SecurityGroupDialogProps = { readonly group: SecurityGroup | null; readonly onClose: () => void };

/** Creates a security group if `group` is null, and otherwise edits it. */
export const SecurityGroupDialog = ({ group, onClose }: SecurityGroupDialogProps) => {
  const api = useApi();
  const { form, control, values, toEdit } = useApiForm({
    schema: securityGroupKind.createSchema,
    defaultValues: toGroupDraft(group),
    toInput: toGroupInput,
    check: (draft) => ({ labels: validateLabelText(draft.labels), ...checkVmChoice(draft) }),
  });
  const qualify = useToFullName();
  const choice = useVmChoice('security-group', group);
  const latest = useSecurityGroups().data?.items;
  const save = useComputeMutation({
    run: (input: ReturnType<typeof toGroupInput>, idempotency) =>
      choice.save(
        {
          name: group?.metadata.fullName ?? qualify(input.metadata.name),
          selector: input.spec.selector,
          ...idempotency,
        },
        () =>
          group
            ? api.securityGroups.update.mutate(toEditInput({ opened: group, latest }, toEdit(input)), idempotency)
            : api.securityGroups.create.mutate(withFullName(input, qualify), idempotency),
      ),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={group ? `Edit security group ${group.metadata.fullName}` : 'Create security group'}
      description="The rules take effect immediately, also on running VMs."
      verb={group ? 'Save' : 'Create'}
      icon={Shield}
      disabledReason={values.vmMode === 'picked' && !choice.vms ? 'The VMs are not loaded yet.' : null}
      mutation={save}
      errorTitle="Failed to save the security group"
      onSubmit={(input) => save.mutate(input)}
      onClose={onClose}
    >
      {group === null && <NameField control={control} name="name" />}
      <VmChoiceFields {...choice} />
      {DIRECTIONS.map((direction) => (
        <DirectionFields key={direction} direction={direction} />
      ))}
      <AdvancedOptions>
        <MetadataFields />
      </AdvancedOptions>
    </FormDialog>
  );
};

const DirectionFields = ({ direction }: { readonly direction: Direction }) => {
  const { control, watch } = useFormContext<GroupDraft>();
  const { fields, append, remove } = useFieldArray({ control, name: `spec.${direction}` });
  return (
    <div className="flex flex-col gap-2 border-t border-line pt-3">
      <FormCheckbox control={control} name={`isRestricted.${direction}`}>
        Restrict {direction} traffic
      </FormCheckbox>
      {watch(`isRestricted.${direction}`) && (
        <>
          <p className="text-xs text-soft">{DIRECTION_HINTS[direction]}</p>
          {fields.map(({ id }, index) => (
            <RuleFields key={id} direction={direction} index={index} onRemove={() => remove(index)} />
          ))}
          <div>
            <Button size="small" icon={Plus} onClick={() => append(NEW_RULE, { shouldFocus: false })}>
              Add {direction} rule
            </Button>
          </div>
        </>
      )}
    </div>
  );
};

type RuleFieldsProps = { readonly direction: Direction; readonly index: number; readonly onRemove: () => void };

const RuleFields = ({ direction, index, onRemove }: RuleFieldsProps) => {
  const { control, watch } = useFormContext<GroupDraft>();
  const path = `spec.${direction}.${index}` as const;
  const peerField = PEER_FIELDS[watch(`${path}.peerType`)];
  const title = `${direction} rule ${index + 1}`;
  return (
    <fieldset className="flex min-w-0 items-start gap-1 rounded-md border border-line pt-1 pr-1 pb-3 pl-3">
      <legend className="px-1 text-xs font-medium text-soft">{capitalize(title)}</legend>
      <div className="flex min-w-0 flex-1 flex-wrap items-start gap-2 *:grow *:basis-36">
        <FormSelect control={control} name={`${path}.protocol`} label="Protocol" options={PROTOCOLS} />
        {hasPorts(watch(`${path}.protocol`)) && (
          <FormText
            control={control}
            name={`${path}.ports`}
            label="Ports"
            placeholder="All ports"
            hint="Example: 80, 8000-8099"
            mono
          />
        )}
        <FormSelect control={control} name={`${path}.peerType`} {...PEER_SELECTS[direction]} />
        {peerField && <FormText control={control} name={`${path}.peer`} {...peerField} required mono />}
        <FormText control={control} name={`${path}.description`} label="Rule description" />
      </div>
      <span className="pt-6.5">
        <IconButton icon={X} label={`Remove ${title}`} onClick={onRemove} />
      </span>
    </fieldset>
  );
};
