import type { SafetySetup } from '@quorate/core/api/safety';
import { CircleCheck } from 'lucide-react';
import { useEffect } from 'react';
import { LINK_CLASSES } from '../../components/compute-components';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { useSafety } from '../../lib/compute-queries';
import { pageLink } from '../../lib/page-link';
import { createTextPreference, usePreference } from '../../lib/preference';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';

const hiddenPreference = createTextPreference('quorate.checklist-hidden');

const listSteps = ({ voters, nodes, hasSharedPool, hasVms }: SafetySetup) => [
  { title: 'Add hosts until there are three', isDone: voters >= 3 && nodes >= 2, href: pageLink('/add-host') },
  { title: 'Set up shared storage', isDone: hasSharedPool, href: pageLink('/storage', { enable: true }) },
  { title: 'Create a VM', isDone: hasVms, href: pageLink('/vms', { new: true }) },
  { title: 'Protect the VM', isDone: false, href: hasVms ? pageLink('/', { protect: true }) : null },
];

/**
 * The steps from a new cluster to a protected VM. The list ends permanently once a VM has HA, or when the user hides it
 * in this browser. It is not shown during a fault, because the steps would not fix that problem.
 */
export const SetupChecklist = () => {
  const { clusterId, incidents } = usePageContext().status;
  const { report } = useSafety();
  const isHidden = usePreference(hiddenPreference) === clusterId;
  const isComplete = report?.setup?.hasHaVm === true;
  useEffect(() => {
    if (isComplete) hiddenPreference.write(clusterId);
  }, [isComplete, clusterId]);
  const hasFault = incidents.some(({ isRecovered }) => !isRecovered) || report?.hosts.some(({ isDown }) => isDown);
  if (!report?.setup || isHidden || isComplete || hasFault) return null;
  const steps = listSteps(report.setup);
  const hide = (
    <Button size="small" variant="quiet" onClick={() => hiddenPreference.write(clusterId)}>
      Hide checklist
    </Button>
  );
  const note = `${steps.filter(({ isDone }) => isDone).length} of ${steps.length} steps done`;
  return (
    <Panel title="First steps" note={note} actions={hide}>
      <ol aria-label="Setup steps" className="grid gap-x-5 gap-y-2 sm:grid-cols-2 xl:grid-cols-4">
        {steps.map(({ title, isDone, href }, index) => (
          <li key={title} className="flex min-h-6 items-center gap-2.5">
            {isDone ? (
              <CircleCheck role="img" aria-label="Done" className="size-5 shrink-0 text-ok" />
            ) : (
              <span className="grid size-5 shrink-0 place-items-center rounded-full bg-accent-soft text-xs font-semibold text-accent">
                {index + 1}
              </span>
            )}
            {isDone || href === null ? (
              <span className="text-soft">{title}</span>
            ) : (
              <PageLink href={href} className={LINK_CLASSES}>
                {title}
              </PageLink>
            )}
          </li>
        ))}
      </ol>
    </Panel>
  );
};
