'use client';

import type { SafetySetup } from '@quorate/core/api/safety';
import { SAME_LOCATION_ADVICE } from '@quorate/core/safety/describe-safety';
import { CircleCheck } from 'lucide-react';
import { LINK_CLASSES, vmPagePath } from '../../components/compute-components';
import { PageLink } from '../../components/page-link';
import { useSafety } from '../../lib/compute-queries';
import { createTextPreference, usePreference } from '../../lib/preference';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';

const hiddenPreference = createTextPreference('quorate.checklist-hidden');

const listSteps = ({ voters, nodes, hasSharedPool, firstVm, isRestartable, isBackedUp }: SafetySetup) => [
  {
    title: 'Add replicas for high availability',
    isDone: voters >= 3,
    text: 'Three voters keep their quorum if any one fails.',
    link: { label: 'Start the guided join', href: '/join' },
  },
  {
    title: 'Run VMs on two or more hosts',
    isDone: nodes >= 2,
    text: 'A VM needs a second node on which it can restart.',
    link: { label: 'Add a node', href: '/hosts?new=1' },
  },
  {
    title: 'Create a shared storage pool',
    isDone: hasSharedPool,
    text: 'Replicate the disks of three hosts, or connect NFS or Ceph.',
    link: { label: 'Set up replicated storage', href: '/storage?enable=1' },
  },
  {
    title: 'Run a VM with HA',
    isDone: isRestartable,
    text: 'An HA VM restarts on another node if its host fails.',
    link:
      firstVm === null
        ? { label: 'Create the first VM', href: '/vms?new=1' }
        : { label: `Open ${firstVm}`, href: vmPagePath(firstVm) },
  },
  {
    title: 'Back up the VM',
    isDone: isBackedUp,
    text: nodes < 2 ? SAME_LOCATION_ADVICE : 'A boot test verifies that the backup can be restored.',
    link: firstVm === null ? null : { label: `Open the backups of ${firstVm}`, href: vmPagePath(firstVm, 'backups') },
  },
];

/**
 * The steps from a new cluster to a protected VM. The list is shown until one VM is protected, or until the user hides
 * it in this browser. A failed host does not reopen it, because the steps would not fix that problem.
 */
export const SetupChecklist = ({ clusterId }: { readonly clusterId: string }) => {
  const { report } = useSafety();
  const isHidden = usePreference(hiddenPreference) === clusterId;
  if (!report?.setup || isHidden || report.hosts.some(({ isDown }) => isDown)) return null;
  const { setup } = report;
  if (setup.isRestartable && setup.isBackedUp) return null;
  const steps = listSteps(setup);
  const hide = (
    <Button size="small" variant="quiet" onClick={() => hiddenPreference.write(clusterId)}>
      Hide checklist
    </Button>
  );
  const note = `${steps.filter(({ isDone }) => isDone).length} of ${steps.length} steps done`;
  return (
    <Panel title="Protect your first VM" note={note} actions={hide} flush>
      <ol aria-label="Setup steps" className="grid gap-x-5 gap-y-3 p-4 sm:grid-cols-2 xl:grid-cols-5">
        {steps.map(({ title, isDone, text, link }, index) => (
          <li key={title} className="flex gap-2.5">
            {isDone ? (
              <CircleCheck role="img" aria-label="Done" className="size-5 shrink-0 text-ok" />
            ) : (
              <span className="grid size-5 shrink-0 place-items-center rounded-full bg-accent-soft text-xs font-semibold text-accent">
                {index + 1}
              </span>
            )}
            <div className="flex min-w-0 flex-col items-start gap-0.5">
              <h3 className={isDone ? 'text-soft' : 'font-medium'}>{title}</h3>
              {!isDone && <p className="text-xs text-soft">{text}</p>}
              {!isDone && link && (
                <PageLink href={link.href} className={`text-xs leading-6 wrap-anywhere ${LINK_CLASSES}`}>
                  {link.label}
                </PageLink>
              )}
            </div>
          </li>
        ))}
      </ol>
    </Panel>
  );
};
