'use client';

// The two sections of the Create VM page that offer tiles: the operating system and the size.

import { type ReactNode, useId, useState } from 'react';
import { useFormContext } from 'react-hook-form';
import { LINK_CLASSES } from '../../components/compute-components';
import { FormSelect, FormText } from '../../components/form/fields';
import { OsLogo } from '../../components/os-logo';
import { PageLink } from '../../components/page-link';
import { useAllowedPools, useNodes } from '../../lib/compute-queries';
import { Panel } from '../../ui/panel';
import { SelectField } from '../../ui/select-field';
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
    <PageLink href="/images?new=1" className={`text-xs ${LINK_CLASSES}`}>
      Add a custom image
    </PageLink>
  );
  return (
    <Panel title="Operating system" actions={addImage}>
      <div className="flex flex-col gap-3">
        <TileGroup label="Boot source">
          {tiles.map((tile) => {
            const shown = tile === selected ? image : tile.choices[0];
            return (
              <Tile
                key={tile.id}
                group={group}
                label={tile.label}
                detail={shown?.detail ?? 'No ISO image yet'}
                icon={<OsLogo image={tile.logo} isIso={tile.id === 'iso'} className="size-7" />}
                isChecked={tile === selected}
                onSelect={shown && (() => select(shown.name))}
              />
            );
          })}
          <Tile
            group={group}
            label="Empty disk"
            detail="No system"
            icon={<OsLogo image={null} className="size-7" />}
            isChecked={image === undefined}
            onSelect={() => select('')}
          />
        </TileGroup>
        {image !== undefined && selected?.selectLabel && (
          <div className="grid items-start gap-3 sm:grid-cols-2">
            <SelectField
              label={selected.selectLabel}
              size="normal"
              options={options}
              value={image.name}
              hint={image.needsDownload && 'This image is downloaded and verified on first use.'}
              onValue={select}
            />
            {image.format === 'iso' && (
              <FormSelect
                control={control}
                name="secondIso"
                label="Second CD drive"
                hint="For example, the VirtIO drivers for Windows."
                options={[{ value: '', label: 'Empty' }, ...options]}
              />
            )}
          </div>
        )}
      </div>
    </Panel>
  );
};

/** Chooses the vCPUs, the memory and the size of the system disk. A preset fills in the first two fields. */
export const SizeSection = () => {
  const { control, watch, setValue } = useFormContext<VmDraft>();
  const group = useId();
  const [isCustom, setIsCustom] = useState(false);
  const [cpus, memoryMib, diskGib] = watch(['cpus', 'memoryMib', 'diskGib']);
  const capacity = { nodes: useNodes().data?.items ?? [], pools: useAllowedPools() };
  const matching = SIZE_PRESETS.find(
    (size) => size.cpus === Number(cpus) && size.memoryGib * 1024 === Number(memoryMib),
  );
  const selected = isCustom ? undefined : matching;
  return (
    <Panel title="Size">
      <div className="flex flex-col gap-3">
        <TileGroup label="Preset">
          {SIZE_PRESETS.map((size) => (
            <Tile
              key={size.label}
              group={group}
              label={size.label}
              detail={`${size.cpus} vCPU · ${size.memoryGib} GiB`}
              isChecked={size === selected}
              onSelect={() => {
                setIsCustom(false);
                setValue('cpus', String(size.cpus));
                setValue('memoryMib', String(size.memoryGib * 1024));
              }}
            />
          ))}
          <Tile
            group={group}
            label="Custom"
            detail="Enter values below"
            isChecked={selected === undefined}
            onSelect={() => setIsCustom(true)}
          />
        </TileGroup>
        <div className="grid grid-cols-2 items-start gap-3 sm:grid-cols-3">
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
        </div>
        <p role="status" className="text-xs text-warning empty:hidden">
          {getOvercommitWarnings({ cpus, diskGib }, capacity).join(' ')}
        </p>
      </div>
    </Panel>
  );
};

const TileGroup = ({ label, children }: { readonly label: string; readonly children: ReactNode }) => (
  <div role="radiogroup" aria-label={label} className="grid grid-cols-2 gap-2 sm:grid-cols-3">
    {children}
  </div>
);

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
    <label className="relative flex min-w-0 items-center gap-2.5 rounded-lg border border-line px-3 py-2.5 hover:bg-raised has-checked:border-accent has-checked:bg-accent-soft has-checked:ring-1 has-checked:ring-accent has-focus-visible:outline-2 has-focus-visible:outline-offset-2 has-focus-visible:outline-accent has-disabled:border-dashed has-disabled:bg-transparent has-disabled:text-faint">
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
        <span id={`${id}-label`} className="font-medium wrap-anywhere">
          {label}
        </span>
        <span id={`${id}-detail`} className="truncate text-xs text-soft">
          {detail}
        </span>
      </span>
    </label>
  );
};
