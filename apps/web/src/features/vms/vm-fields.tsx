// Form fields that are shared by the forms that create, edit, migrate and restore a VM. Each component reads and
// writes the enclosing form through React context.

import { roleAllows } from '@quorate/core/access/role-allows';
import type { Network } from '@quorate/core/api/networks';
import { acceptsNewVms } from '@quorate/core/nodes/node';
import { MAX_NICS, NicModelSchema } from '@quorate/core/vms/vm';
import { Plus, X } from 'lucide-react';
import { useFieldArray, useFormContext } from 'react-hook-form';
import { FormCheckbox, FormSelect, FormText } from '../../components/form/fields';
import { useToFullName } from '../../components/project-components';
import { useAllowedPools, useNetworks, useNodes } from '../../lib/compute-queries';
import { formatBytes, formatPlural } from '../../lib/format';
import { useIsMember, useRoles } from '../../lib/project-context';
import { findResource, getFullName } from '../../lib/resources';
import { Button } from '../../ui/button';
import { InitialFocus } from '../../ui/dialog';
import { IconButton } from '../../ui/icon-button';
import { hasValidAllowedAddresses, NEW_NIC, parseForwards, type VmDraft } from './vm-draft';

const NIC_MODELS = NicModelSchema.options.map((value) => ({ value, label: value }));

/** Gives access to the enclosing form, which must have these fields of a `VmDraft`. */
const useVmForm = <Keys extends keyof VmDraft>() => useFormContext<Pick<VmDraft, Keys>>();

export const NO_HOST_REASON = 'No host is ready to run VMs.';

/** The vCPU and memory fields. */
export const SizeFields = ({ focusesMemory = false }: { readonly focusesMemory?: boolean }) => {
  const { control } = useVmForm<'cpus' | 'memoryMib'>();
  const memory = <FormText control={control} name="memoryMib" label="Memory (MiB)" type="number" required min={16} />;
  return (
    <>
      <FormText control={control} name="cpus" label="vCPUs" type="number" required min={1} max={255} />
      {focusesMemory ? <InitialFocus>{memory}</InitialFocus> : memory}
    </>
  );
};

/** Warns if the entered vCPUs exceed the CPUs of a node. Members cannot read nodes, so only the API warns them. */
export const CpuWarning = ({ node }: { readonly node: string }) => {
  const { watch } = useVmForm<'cpus'>();
  const nodeCpus = useNodes().data?.items.find(({ metadata }) => metadata.name === node)?.status.cpus ?? 0;
  const isExceeded = Number(watch('cpus')) > nodeCpus && nodeCpus > 0;
  return (
    <p role="status" className="text-xs text-warning empty:hidden">
      {isExceeded &&
        `${node} has only ${formatPlural(nodeCpus, 'CPU')}. With more vCPUs, the VM runs more slowly and may fail to boot.`}
    </p>
  );
};

type PlacementProps = {
  /** The node that the VM is migrating from, which is left out of the options. */
  readonly from?: string;
  /** The label of the option that does not select a specific pool. */
  readonly defaultPoolLabel: string;
};

export const PlacementFields = ({ from, defaultPoolLabel }: PlacementProps) => {
  const { control } = useVmForm<'node' | 'pool'>();
  const nodes = (useNodes().data?.items ?? []).filter((node) => acceptsNewVms(node) && node.metadata.name !== from);
  const pools = useAllowedPools();
  const isMember = useIsMember();
  const nodeOptions = nodes.map(({ metadata: { name }, status: { freeMemoryBytes: free } }) => ({
    value: name,
    label: free === null ? name : `${name} (${formatBytes(free)} of memory free)`,
  }));
  return (
    <div className="grid gap-3 sm:grid-cols-2">
      {!isMember && (
        <FormSelect
          control={control}
          name="node"
          label="Host"
          options={[{ value: '', label: 'Automatic' }, ...nodeOptions]}
        />
      )}
      <FormSelect
        control={control}
        name="pool"
        label="Storage pool"
        options={[
          { value: '', label: defaultPoolLabel },
          ...pools.map(({ metadata: { name }, spec }) => ({
            value: name,
            label: spec.shared ? `${name} (shared)` : name,
          })),
        ]}
      />
    </div>
  );
};

/** An editable list of NICs, each with a network, port forwarding rules, a model and the options of a bridge. */
export const NicFields = ({ omitsFirstNetwork = false }: { readonly omitsFirstNetwork?: boolean }) => {
  const { control, watch } = useVmForm<'nics'>();
  const { fields, append, remove } = useFieldArray({ control, name: 'nics' });
  const defaultNetwork = useToFullName()(NEW_NIC.network);
  const current = watch('nics');
  const nics = fields.map((field, index) => ({ ...field, ...current[index] }));
  const networks = useNetworks().data?.items ?? [];
  return (
    <>
      {nics.map((nic, index) => (
        <fieldset
          key={nic.id}
          className="flex min-w-0 items-start gap-1 rounded-md border border-line pt-1 pr-1 pb-3 pl-3"
        >
          <legend className="px-1 text-xs font-medium text-soft">NIC {index}</legend>
          <div className="grid min-w-0 flex-1 items-start gap-3 sm:grid-cols-2">
            {!(omitsFirstNetwork && index === 0) && <NetworkField index={index} />}
            <FormSelect
              control={control}
              name={`nics.${index}.model`}
              label="Model"
              options={nic.existing?.model ? NIC_MODELS : [{ value: '', label: 'Default' }, ...NIC_MODELS]}
            />
            {nics.length > 1 && <DefaultRouteField index={index} />}
            {!nic.existing && <AddressFields index={index} network={findResource(networks, nic.network)} />}
            {isOverlay(networks, nic.network) ? <ForwardsField index={index} /> : <BridgeFields index={index} />}
            {assignsAddresses(findResource(networks, nic.network)) && <AllowedAddressesField index={index} />}
            <FormCheckbox control={control} name={`nics.${index}.linkDown`}>
              Link down (cable unplugged)
            </FormCheckbox>
          </div>
          <span className="pt-6.5">
            <IconButton icon={X} label={`Remove NIC ${index}`} onClick={() => remove(index)} />
          </span>
        </fieldset>
      ))}
      <div>
        <Button
          size="small"
          icon={Plus}
          disabledReason={nics.length < MAX_NICS ? null : `A VM can have at most ${MAX_NICS} NICs.`}
          onClick={() => append({ ...NEW_NIC, network: defaultNetwork }, { shouldFocus: false })}
        >
          Add NIC
        </Button>
      </div>
    </>
  );
};

const isOverlay = (networks: readonly Network[], name: string): boolean =>
  findResource(networks, name)?.spec.type !== 'bridge';

/** Selects the network of one NIC, and clears the NIC's values that do not apply to the new network. */
export const NetworkField = ({ index }: { readonly index: number }) => {
  const { control, setValue, watch } = useVmForm<'nics'>();
  const networks = useNetworks().data?.items ?? [];
  const nic = watch('nics')[index];
  if (nic === undefined) return null;
  return (
    <FormSelect
      control={control}
      name={`nics.${index}.network`}
      label="Network"
      options={[...new Set([...networks.map(getFullName), nic.network])].map((name) => ({
        value: name,
        label: name,
      }))}
      onValue={(network) => {
        for (const field of ['vlan', 'trunks', isOverlay(networks, network) ? 'rateLimitMbps' : 'forwards'] as const)
          setValue(`nics.${index}.${field}`, '', { shouldDirty: true });
        setValue(`nics.${index}.address`, '');
        setValue(`nics.${index}.allowedAddresses`, '', { shouldDirty: true });
        if (!isOverlay(networks, network)) return;
        // An overlay network always applies both filters, so the request must not change them.
        for (const field of ['securityGroups', 'antiSpoofing'] as const)
          setValue(`nics.${index}.${field}`, nic.existing?.[field] ?? false, { shouldDirty: true });
      }}
    />
  );
};

/** On a bridge without a subnet, an external DHCP server assigns the addresses. */
const assignsAddresses = (network: Network | undefined): boolean =>
  network?.spec.type !== 'bridge' || network.spec.cidr !== undefined;

const AllowedAddressesField = ({ index }: { readonly index: number }) => {
  const { control, watch } = useVmForm<'nics'>();
  const name = `nics.${index}.allowedAddresses` as const;
  const isValid = hasValidAllowedAddresses(watch(name) ?? '');
  return (
    <div className="col-span-full">
      <FormText
        control={control}
        name={name}
        label="Allowed addresses"
        mono
        autoComplete="off"
        placeholder="Floating IPs or routed subnets"
        externalError={
          isValid
            ? null
            : 'Enter up to 16 IPv4 addresses or ranges, such as 10.0.0.5, 10.0.0.10-10.0.0.19, 10.1.0.0/24.'
        }
      />
    </div>
  );
};

const DEFAULT_ROUTE_OPTIONS = [
  { value: '', label: 'Automatic' },
  { value: 'on', label: 'Through this NIC' },
  { value: 'off', label: 'Not through this NIC' },
] as const;

const DefaultRouteField = ({ index }: { readonly index: number }) => {
  const { control, setValue, watch } = useVmForm<'nics'>();
  return (
    <FormSelect
      control={control}
      name={`nics.${index}.defaultRoute`}
      label="Default route"
      options={DEFAULT_ROUTE_OPTIONS}
      onValue={(value) => {
        for (const [other, { defaultRoute }] of watch('nics').entries())
          if (value === 'on' && defaultRoute === 'on' && other !== index) setValue(`nics.${other}.defaultRoute`, '');
      }}
    />
  );
};

const AddressFields = ({ index, network }: { readonly index: number; readonly network: Network | undefined }) => {
  const { control } = useVmForm<'nics'>();
  const field = { control, mono: true, autoComplete: 'off', autoCapitalize: 'none', spellCheck: false } as const;
  const cidr = network?.spec.cidr;
  return (
    <>
      {assignsAddresses(network) && (
        <FormText
          {...field}
          name={`nics.${index}.address`}
          label="IP address"
          placeholder={cidr ? `Automatic, in ${cidr}` : 'Automatic'}
        />
      )}
      <FormText {...field} name={`nics.${index}.mac`} label="MAC address" placeholder="Random" />
    </>
  );
};

const ForwardsField = ({ index }: { readonly index: number }) => {
  const { control, watch } = useVmForm<'nics'>();
  const name = `nics.${index}.forwards` as const;
  return (
    <div className="col-span-full">
      <FormText
        control={control}
        name={name}
        label="Port forwarding"
        mono
        autoComplete="off"
        placeholder="HOST_PORT:VM_PORT"
        externalError={
          parseForwards(watch(name) ?? '') === null
            ? 'Enter HOST_PORT:VM_PORT pairs, such as 2222:22, 5353:53/udp, 80:80+preserve or 443:443+proxy-protocol.'
            : null
        }
      />
    </div>
  );
};

const BridgeFields = ({ index }: { readonly index: number }) => {
  const { control } = useVmForm<'nics'>();
  // Only an operator can turn off the spoofing filter.
  const isOperator = roleAllows(useRoles().role, 'operator');
  return (
    <>
      <FormText control={control} name={`nics.${index}.vlan`} label="VLAN tag" placeholder="None" inputMode="numeric" />
      <FormText control={control} name={`nics.${index}.trunks`} label="VLAN trunks" placeholder="Such as 10,100-199" />
      <FormText
        control={control}
        name={`nics.${index}.rateLimitMbps`}
        label="Rate limit (Mbit/s)"
        placeholder="No limit"
        inputMode="numeric"
      />
      <FormCheckbox control={control} name={`nics.${index}.securityGroups`}>
        Apply security groups
      </FormCheckbox>
      {isOperator && (
        <FormCheckbox control={control} name={`nics.${index}.antiSpoofing`}>
          Block spoofed addresses
        </FormCheckbox>
      )}
    </>
  );
};
