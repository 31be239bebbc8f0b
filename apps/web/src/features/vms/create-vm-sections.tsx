// The sections of the Create VM page that follow the operating system and the size.

import { PASSTHROUGH_LIMITS } from '@quorate/core/placement/device-assignment';
import { MAX_DISKS } from '@quorate/core/vms/vm';
import { Plus, X } from 'lucide-react';
import { type ReactNode, useId } from 'react';
import { useFieldArray, useFormContext } from 'react-hook-form';
import { FormCheckboxList, FormSelect, FormText, FormTextArea } from '../../components/form/fields';
import { Help } from '../../components/help';
import { useAllowedPools, useDevices, useSavedSshKeys } from '../../lib/compute-queries';
import { useProject } from '../../lib/project-context';
import { Button } from '../../ui/button';
import { IconButton } from '../../ui/icon-button';
import type { LabeledChoice } from './image-choices';
import type { VmDraft } from './vm-draft';
import { PlacementFields } from './vm-fields';

export const PLACEMENT_RULES = [
  ['requiredNodeSelectors', 'Required host labels', 'disk=ssd', 'The VM runs only on matching hosts.'],
  ['preferredNodeSelectors', 'Preferred host labels', 'zone=a', 'The VM runs on a matching host if possible.'],
  ['requiredAntiAffinity', 'Required anti-affinity', 'app=db', 'The VM never shares a host with matching VMs.'],
  ['preferredAntiAffinity', 'Preferred anti-affinity', 'app=web', 'The VM avoids hosts with matching VMs.'],
] as const;

type SectionProps = { readonly title: string; readonly note?: ReactNode; readonly children: ReactNode };

/** A group of fields of the form, below a small heading. */
export const Section = ({ title, note, children }: SectionProps) => {
  const headingId = useId();
  return (
    <section aria-labelledby={headingId} className="flex flex-col gap-2 border-t border-line px-4 py-3">
      <div className="flex items-center gap-2">
        <h2 id={headingId} className="font-semibold">
          {title}
        </h2>
        {note}
      </div>
      {children}
    </section>
  );
};

export const LabelsSection = () => {
  const { control } = useFormContext<VmDraft>();
  return (
    <Section
      title="Metadata"
      note={<Help topic="metadata" text="Security groups, load balancers and backup policies select VMs by label." />}
    >
      <div className="grid items-start gap-3 sm:grid-cols-2">
        <FormTextArea control={control} name="labels" label="Labels" rows={3} placeholder={'app=web\nenv=production'} />
        <FormText control={control} name="description" label="Description" placeholder="Optional" autoComplete="off" />
      </div>
    </Section>
  );
};

/** The disks other than the system disk. Each is empty or a copy of an image. */
export const DisksSection = ({ choices }: { readonly choices: readonly LabeledChoice[] }) => {
  const { control, watch } = useFormContext<VmDraft>();
  const { fields, append, remove } = useFieldArray({ control, name: 'disks' });
  const images = choices
    .filter(({ format, catalog }) => format !== 'iso' && catalog === null)
    .map(({ name, label }) => ({ value: name, label: `Copy of ${label}` }));
  const pools = useAllowedPools().map(({ metadata: { name }, spec }) => ({
    value: name,
    label: spec.shared ? `${name} (shared)` : name,
  }));
  return (
    <Section title="Additional disks">
      {fields.map(({ id }, index) => (
        <fieldset key={id} className="flex min-w-0 items-start gap-1 rounded-md border border-line pt-1 pr-1 pb-3 pl-3">
          <legend className="px-1 text-xs font-medium text-soft">Disk {index + 1}</legend>
          <div className="grid min-w-0 flex-1 items-start gap-3 sm:grid-cols-3">
            <FormSelect
              control={control}
              name={`disks.${index}.image`}
              label="Content"
              options={[{ value: '', label: 'Empty' }, ...images]}
            />
            <FormText
              control={control}
              name={`disks.${index}.sizeGib`}
              label="Size (GiB)"
              type="number"
              min={0.001}
              step="any"
              placeholder={watch(`disks.${index}.image`) === '' ? undefined : 'Image size'}
            />
            <FormSelect
              control={control}
              name={`disks.${index}.pool`}
              label="Pool"
              options={[{ value: '', label: 'Same as system disk' }, ...pools]}
            />
          </div>
          <span className="pt-6.5">
            <IconButton icon={X} label={`Remove disk ${index + 1}`} onClick={() => remove(index)} />
          </span>
        </fieldset>
      ))}
      <div>
        <Button
          size="small"
          icon={Plus}
          disabledReason={fields.length + 1 < MAX_DISKS ? null : `A VM can have at most ${MAX_DISKS} disks.`}
          onClick={() => append({ image: '', sizeGib: '10', pool: '' }, { shouldFocus: false })}
        >
          Add disk
        </Button>
      </div>
    </Section>
  );
};

/** The PCI and USB devices that the project may use. The section is hidden if there are none. */
export const DevicesSection = () => {
  const { control, watch } = useFormContext<VmDraft>();
  const project = useProject() ?? 'default';
  const selected = watch('devices') ?? [];
  // A selection stays visible after a change of the project, so that the user can clear it.
  const options = (useDevices().data?.items ?? [])
    .filter(({ metadata, spec }) => spec.projects.includes(project) || selected.includes(metadata.name))
    .map(({ metadata: { name }, status }) => ({ value: name, label: `${name} (${status.available} available)` }));
  if (options.length === 0) return null;
  return (
    <Section title="PCI and USB devices">
      <FormCheckboxList control={control} name="devices" options={options} />
      {selected.length > 0 && <p className="text-xs text-soft">{PASSTHROUGH_LIMITS}</p>}
    </Section>
  );
};

/** The guest's user, which cloud-init creates. */
export const AccessSection = () => {
  const { control } = useFormContext<VmDraft>();
  const savedNames = (useSavedSshKeys().data?.keys ?? []).map(({ name }) => name);
  const text = { control, mono: true, autoComplete: 'off', autoCapitalize: 'none', spellCheck: false } as const;
  return (
    <div
      role="group"
      aria-label="Login"
      className="grid grid-cols-2 items-start gap-3 border-t border-line px-4 py-3 sm:grid-cols-4"
    >
      <FormText {...text} name="user" label="User" />
      <FormText {...text} name="password" label="Password" maxLength={128} />
      <div className="col-span-2">
        <FormTextArea
          control={control}
          name="sshKeys"
          label="SSH keys"
          rows={1}
          placeholder={savedNames.length === 0 ? 'ssh-ed25519 AAAA…' : `Your saved keys: ${savedNames.join(', ')}`}
        />
      </div>
    </div>
  );
};

type LocationProps = { readonly draft: VmDraft; readonly defaultPool: string | null | undefined };

export const LocationSection = ({ draft, defaultPool }: LocationProps) => {
  const fallbackLabel = draft.ha
    ? 'Automatic (shared pool with the most free space)'
    : "Default (the host's local pool)";
  return (
    <div className="border-t border-line px-4 py-3">
      <PlacementFields defaultPoolLabel={defaultPool ? `Default (${defaultPool})` : fallbackLabel} />
    </div>
  );
};

export const PlacementRulesSection = () => {
  const { control } = useFormContext<VmDraft>();
  return (
    <Section
      title="Placement rules"
      note={<Help topic="placement" text="Enter one label selector per line." to="guides/vm-migration#vm-placement" />}
    >
      <div className="grid items-start gap-3 sm:grid-cols-2">
        {PLACEMENT_RULES.map(([name, label, placeholder]) => (
          <FormTextArea key={name} control={control} name={`placement.${name}`} {...{ label, placeholder }} rows={1} />
        ))}
        <FormText
          control={control}
          name="spread"
          label="Keep apart from VMs"
          mono
          autoComplete="off"
          placeholder="web-1, web-2"
        />
      </div>
    </Section>
  );
};
