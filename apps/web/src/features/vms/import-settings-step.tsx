import type { ImportSource } from '@quorate/client/import-sources';
import {
  type ExportedHardware,
  PlanVmImportInputSchema,
  suggestVmName,
  type VmImportPlan,
} from '@quorate/core/api/vm-import';
import { MIB } from '@quorate/core/units';
import { getSourceLan } from '@quorate/core/vm-import/plan-nics';
import { DiskBusSchema, NicModelSchema } from '@quorate/core/vms/vm';
import { useMutation } from '@tanstack/react-query';
import type * as z from 'zod';
import { AdvancedOptions } from '../../components/form/advanced-options';
import { FormCheckbox, FormSelect } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toNumber, toOptional } from '../../components/form/form-rules';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useToFullName } from '../../components/project-components';
import { useApi } from '../../lib/api-context';
import { type ApiFailure, toApiFailure } from '../../lib/api-failure';
import { useNetworks } from '../../lib/compute-queries';
import { toNameOption } from '../../lib/resources';
import { Button } from '../../ui/button';
import { PlacementFields, SizeFields } from './vm-fields';

export type ImportDraft = ReturnType<typeof createImportDraft>;
/** A request, and the VM that it would create. */
export type ImportPreview = { readonly input: z.input<typeof PlanVmImportInputSchema>; readonly plan: VmImportPlan };

type SettingsStepProps = {
  readonly source: ImportSource;
  readonly draft: ImportDraft;
  readonly onBack: (draft: ImportDraft) => void;
  readonly onNext: (draft: ImportDraft, preview: ImportPreview) => void;
  readonly onClose: () => void;
};

/** No network can have this name. */
const NO_NIC = '-';
const HA_OPTIONS = [
  { value: '', label: 'Default (enabled in a shared default pool)' },
  { value: 'on', label: 'Enabled (requires a shared pool)' },
  { value: 'off', label: 'Disabled' },
];
/** Replaces the hints that name options of the CLI. */
const HINTS: Partial<Record<ApiFailure['code'], string>> = {
  IN_USE:
    'If that VM is a trial copy of this source, delete it first. The advanced options can assign new MAC addresses.',
  INVALID_INPUT: 'Change the networks, the placement or the advanced options.',
};

/** Lists the keys of `networkMap` for a source: each bridge or network, and each VLAN that a NIC uses. */
const listLans = ({ nics }: ExportedHardware) => {
  const lans = nics.flatMap(({ network, vlan }) => [
    { from: network, label: `Network for "${network}"`, automatic: 'Automatic (same bridge name, or "default")' },
    ...(vlan === null
      ? []
      : [
          {
            from: getSourceLan({ network, vlan }),
            label: `Network for VLAN ${vlan} of "${network}"`,
            automatic: `As for "${network}", and keep VLAN ${vlan}`,
          },
        ]),
  ]);
  return [...new Map(lans.map((lan) => [lan.from, lan])).values()];
};

/** Returns the initial values of the form. An empty text leaves the choice to the cluster. */
export const createImportDraft = (hardware: ExportedHardware) => ({
  name: suggestVmName(hardware.name),
  targets: listLans(hardware).map(() => ''),
  node: '',
  pool: '',
  ha: '',
  cpus: String(hardware.cpus),
  memoryMib: String(hardware.memoryBytes / MIB),
  diskBus: '',
  nicModel: '',
  keepMacs: true,
  bootTest: true,
});

const toOptions = (draft: ImportDraft, hardware: ExportedHardware) => ({
  name: draft.name,
  networkMap: listLans(hardware).flatMap(({ from }, index) => {
    const target = draft.targets[index];
    return target ? [{ from, to: target === NO_NIC ? null : target }] : [];
  }),
  node: toOptional(draft.node),
  pool: toOptional(draft.pool),
  ha: draft.ha === '' ? undefined : draft.ha === 'on',
  cpus: toNumber(draft.cpus),
  memoryBytes: toNumber(draft.memoryMib) * MIB,
  diskBus: DiskBusSchema.safeParse(draft.diskBus).data,
  nicModel: NicModelSchema.safeParse(draft.nicModel).data,
  keepMacs: draft.keepMacs,
  bootTest: draft.bootTest,
});

const toOverrides = (values: readonly string[]) => [
  { value: '', label: 'As in the source, or the closest' },
  ...values.map((value) => ({ value, label: value })),
];

const toFailure = (error: Error): ApiFailure => {
  const failure = toApiFailure(error);
  return failure.hint.includes(' --') ? { ...failure, hint: HINTS[failure.code] ?? failure.hint } : failure;
};

/** The second step of the import wizard. The cluster validates the settings before the next step. */
export const ImportSettingsStep = ({ source, draft, onBack, onNext, onClose }: SettingsStepProps) => {
  const { hardware } = source;
  const api = useApi();
  const qualify = useToFullName();
  const networks = (useNetworks().data?.items ?? []).map(toNameOption);
  const preview = useMutation({ mutationFn: (input: ImportPreview['input']) => api.vms.planImport.query(input) });
  const { form, control } = useApiForm({
    schema: PlanVmImportInputSchema.omit({ hardware: true, parts: true }),
    defaultValues: draft,
    toInput: (values) => toOptions(values, hardware),
    fields: { memoryBytes: 'memoryMib' },
    messages: { memoryMib: 'Enter a supported memory size in whole MiB.' },
    onChange: preview.reset,
  });
  const submit = (options: ReturnType<typeof toOptions>): void => {
    const parts = source.parts.map(({ read: _, ...part }) => part);
    const input = { ...options, name: qualify(options.name), hardware, parts };
    preview.mutate(input, { onSuccess: (plan) => onNext(form.getValues(), { input, plan }) });
  };
  return (
    <FormDialog
      holds="input"
      form={form}
      title="Import VM"
      description="Step 2 of 5. Choose the name, the networks and the placement."
      verb="Preview"
      rule="operator"
      extraButtons={<Button onClick={() => onBack(form.getValues())}>Back</Button>}
      mutation={{ isPending: preview.isPending, failure: preview.error && toFailure(preview.error) }}
      errorTitle="The VM cannot be imported with these settings"
      onSubmit={submit}
      onClose={onClose}
    >
      <NameField control={control} name="name" />
      {listLans(hardware).map(({ from, label, automatic }, index) => (
        <FormSelect
          key={from}
          control={control}
          name={`targets.${index}`}
          label={label}
          options={[{ value: '', label: automatic }, ...networks, { value: NO_NIC, label: 'No NIC' }]}
        />
      ))}
      <PlacementFields defaultPoolLabel="Default pool, or local" />
      <FormSelect control={control} name="ha" label="High availability" options={HA_OPTIONS} />
      <AdvancedOptions>
        <div className="grid items-start gap-3 sm:grid-cols-2">
          <SizeFields />
          <FormSelect control={control} name="diskBus" label="Disk bus" options={toOverrides(DiskBusSchema.options)} />
          <FormSelect
            control={control}
            name="nicModel"
            label="NIC model"
            options={toOverrides(NicModelSchema.options)}
          />
        </div>
        <FormCheckbox control={control} name="keepMacs">
          Keep the MAC addresses of the source
        </FormCheckbox>
        <FormCheckbox control={control} name="bootTest">
          Boot a temporary copy without a network after the upload
        </FormCheckbox>
      </AdvancedOptions>
    </FormDialog>
  );
};
