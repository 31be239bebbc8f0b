// The sections of the Create VM page for the operating system and the size.

import { type ReactNode, useId } from 'react';
import { useFormContext } from 'react-hook-form';
import { LINK_CLASSES } from '../../components/compute-components';
import { FormSelect, FormText } from '../../components/form/fields';
import { OsLogo } from '../../components/os-logo';
import { PageLink } from '../../components/page-link';
import { useAllowedPools, useNodes } from '../../lib/compute-queries';
import { pageLink } from '../../lib/page-link';
import { SelectField } from '../../ui/select-field';
import { Section } from './create-vm-sections';
import { groupImageChoices, type LabeledChoice } from './image-choices';
import { getImageDefaults, getOvercommitWarnings, type VmDraft } from './vm-draft';
import { SizeFields } from './vm-fields';

const SIZE_PRESETS = [
  { label: 'Micro', cpus: 1, memoryGib: 1 },
  { label: 'Small', cpus: 2, memoryGib: 2 },
  { label: 'Medium', cpus: 2, memoryGib: 4 },
  { label: 'Large', cpus: 4, memoryGib: 8 },
  { label: 'Extra large', cpus: 8, memoryGib: 16 },
] as const;

/** Chooses the image. A tile stands for one or more images, such as the releases of a distribution. */
export const ImageSection = ({ choices }: { readonly choices: readonly LabeledChoice[] }) => {
  const { control, watch, getValues, setValue } = useFormContext<VmDraft>();
  const group = useId();
  const findImage = (name: string) => choices.find((choice) => choice.name === name);
  const image = findImage(watch('image'));
  const tiles = groupImageChoices(choices);
  const selected = tiles.find((tile) => image !== undefined && tile.choices.includes(image));
  const select = (name: string): void => {
    const defaults = getImageDefaults(findImage(name));
    const previous = getImageDefaults(image);
    // A value that the user has changed is kept. The vCPUs and the memory together are one size.
    for (const fields of [['cpus', 'memoryMib'], ['diskGib'], ['user']] as const)
      if (fields.every((field) => getValues(field) === previous[field]))
        for (const field of fields) setValue(field, defaults[field]);
    setValue('image', name);
  };
  const options = selected?.choices.map(({ name, label }) => ({ value: name, label })) ?? [];
  const addImage = (
    <PageLink href={pageLink('/images', { new: true })} className={`ml-auto text-xs ${LINK_CLASSES}`}>
      Add a custom image
    </PageLink>
  );
  return (
    <Section title="Operating system" note={addImage}>
      <div
        role="radiogroup"
        aria-label="Boot source"
        className="grid grid-cols-2 gap-1.5 sm:grid-cols-[repeat(auto-fill,minmax(9.5rem,1fr))]"
      >
        {tiles.map((tile) => {
          const shown = tile === selected ? image : tile.choices[0];
          return (
            <Tile
              key={tile.id}
              group={group}
              label={tile.label}
              detail={shown?.detail ?? 'No ISO image yet'}
              icon={<OsLogo image={tile.logo} isIso={tile.id === 'iso'} className="size-6" />}
              isChecked={tile === selected}
              onSelect={shown && (() => select(shown.name))}
            />
          );
        })}
        <Tile
          group={group}
          label="Empty disk"
          detail="No system"
          icon={<OsLogo image={null} className="size-6" />}
          isChecked={image === undefined}
          onSelect={() => select('')}
        />
      </div>
      {image !== undefined && selected?.selectLabel && (
        <div className="grid items-start gap-3 sm:grid-cols-2">
          <SelectField
            label={selected.selectLabel}
            size="normal"
            options={options}
            value={image.name}
            hint={image.needsDownload && 'Downloaded on first use.'}
            onValue={select}
          />
          {image.format === 'iso' && (
            <FormSelect
              control={control}
              name="secondIso"
              label="Second CD drive"
              options={[{ value: '', label: 'Empty' }, ...options]}
            />
          )}
        </div>
      )}
    </Section>
  );
};

/** Chooses the vCPUs, the memory and the size of the system disk. A preset fills in the first two fields. */
export const SizeSection = () => {
  const { control, watch, setValue } = useFormContext<VmDraft>();
  const [cpus, memoryMib, diskGib] = watch(['cpus', 'memoryMib', 'diskGib']);
  const capacity = { nodes: useNodes().data?.items ?? [], pools: useAllowedPools() };
  const matching = SIZE_PRESETS.find(
    (size) => size.cpus === Number(cpus) && size.memoryGib * 1024 === Number(memoryMib),
  );
  const presets = SIZE_PRESETS.map(({ label }) => ({
    value: label,
    label,
  }));
  const select = (label: string): void => {
    const preset = SIZE_PRESETS.find((size) => size.label === label);
    if (preset === undefined) return;
    setValue('cpus', String(preset.cpus));
    setValue('memoryMib', String(preset.memoryGib * 1024));
  };
  return (
    <div className="grid grid-cols-2 items-start gap-x-3 gap-y-2 border-t border-line px-4 py-3 sm:grid-cols-4">
      <SelectField
        label="Size"
        size="normal"
        options={matching ? presets : [{ value: '', label: 'Custom' }, ...presets]}
        value={matching?.label ?? ''}
        onValue={select}
      />
      <SizeFields />
      <FormText
        control={control}
        name="diskGib"
        label="Disk (GiB)"
        type="number"
        min={0.001}
        step="any"
        placeholder="Image size"
      />
      <p role="status" className="col-span-full text-xs text-warning empty:hidden">
        {getOvercommitWarnings({ cpus, diskGib }, capacity).join(' ')}
      </p>
    </div>
  );
};

type TileProps = {
  /** The name that the radio buttons of one group share. */
  readonly group: string;
  readonly label: string;
  readonly detail: string;
  readonly icon?: ReactNode;
  readonly isChecked: boolean;
  /** Without it, the tile is disabled, and `detail` must give the reason. */
  readonly onSelect: (() => void) | undefined;
};

const Tile = ({ group, label, detail, icon, isChecked, onSelect }: TileProps) => {
  const id = useId();
  return (
    <label className="relative flex min-w-0 items-center gap-2 rounded-lg border border-line px-2 py-1 hover:bg-raised has-checked:border-accent has-checked:bg-accent-soft has-checked:ring-1 has-checked:ring-accent has-focus-visible:outline-2 has-focus-visible:outline-offset-2 has-focus-visible:outline-accent has-disabled:border-dashed has-disabled:bg-transparent has-disabled:text-faint">
      <input
        type="radio"
        name={group}
        checked={isChecked}
        disabled={onSelect === undefined}
        aria-labelledby={`${id}-label`}
        aria-describedby={`${id}-detail`}
        onChange={onSelect}
        className="absolute inset-0 size-full cursor-pointer opacity-0 disabled:cursor-not-allowed"
      />
      {icon}
      <span className="flex min-w-0 flex-col">
        <span id={`${id}-label`} title={label} className="truncate font-medium">
          {label}
        </span>
        <span id={`${id}-detail`} className="truncate text-xs text-soft">
          {detail}
        </span>
      </span>
    </label>
  );
};
