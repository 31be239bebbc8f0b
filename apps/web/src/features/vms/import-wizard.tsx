import type { ImportSource } from '@quorate/client/import-sources';
import type { VmTask } from '@quorate/core/api/vms';
import { useState } from 'react';
import { ImportPreviewStep } from './import-preview-step';
import { ImportProgressStep } from './import-progress-step';
import { createImportDraft, type ImportDraft, type ImportPreview, ImportSettingsStep } from './import-settings-step';
import { ImportSourceStep } from './import-source-step';
import { useImportSource } from './use-import-source';
import { useImportUpload } from './use-import-upload';

type Step =
  | { readonly kind: 'source' | 'settings' }
  | { readonly kind: 'preview'; readonly preview: ImportPreview }
  | { readonly kind: 'progress'; readonly task: VmTask };

/** Imports a VM from Proxmox VE, libvirt or an OVA file. The wizard holds all input, so that going back loses none. */
export const ImportWizard = ({ onClose }: { readonly onClose: () => void }) => {
  const sourceChoice = useImportSource();
  const upload = useImportUpload('vms');
  const [step, setStep] = useState<Step>({ kind: 'source' });
  const [chosen, setChosen] = useState<{ source: ImportSource; draft: ImportDraft } | null>(null);
  const showSettings = (): void => setStep({ kind: 'settings' });
  const acceptSource = (source: ImportSource): void => {
    // Another copy of the same VM keeps the settings.
    const isSameVm = chosen !== null && identify(chosen.source) === identify(source);
    setChosen({ source, draft: isSameVm ? chosen.draft : createImportDraft(source.hardware) });
    showSettings();
  };
  if (chosen === null || step.kind === 'source')
    return <ImportSourceStep source={sourceChoice} onNext={acceptSource} onClose={onClose} />;
  const { source } = chosen;
  const start = (task: VmTask): void => {
    upload.mutate({ ...task, parts: source.parts });
    setStep({ kind: 'progress', task });
  };
  if (step.kind === 'preview')
    return <ImportPreviewStep {...step.preview} onBack={showSettings} onStarted={start} onClose={onClose} />;
  if (step.kind === 'progress')
    return <ImportProgressStep task={step.task} upload={upload} onBack={showSettings} onClose={onClose} />;
  const leaveSettings = (draft: ImportDraft, next: Step): void => {
    setChosen({ source, draft });
    setStep(next);
  };
  return (
    <ImportSettingsStep
      {...chosen}
      onBack={(draft) => leaveSettings(draft, { kind: 'source' })}
      onNext={(draft, preview) => leaveSettings(draft, { kind: 'preview', preview })}
      onClose={onClose}
    />
  );
};

/** Combines the properties of a source from which the settings are derived. */
const identify = ({ hardware: { name, cpus, memoryBytes, nics } }: ImportSource): string =>
  JSON.stringify([name, cpus, memoryBytes, nics]);
