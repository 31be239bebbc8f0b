import { createLazyDialog } from '../components/lazy-dialog';
import { EventsPanel } from '../features/events/events-panel';
import { ExampleOffer } from '../features/overview/example-offer';
import { AdvicePanel } from '../features/overview/problems';
import { SetupChecklist } from '../features/overview/setup-checklist';
import { useQueryFlag } from '../lib/use-query-params';
import { HostsTable } from './overview-hosts';
import { Totals } from './overview-totals';

const protectDialog = createLazyDialog(() => import('../components/protect-dialog').then((file) => file.ProtectDialog));

/** The Overview page below its status line. `?protect=1` opens the dialog that protects the VMs. */
export const OverviewPanels = () => {
  const [isProtecting, setIsProtecting] = useQueryFlag('protect');
  return (
    <>
      <ExampleOffer />
      <SetupChecklist />
      <Totals />
      <HostsTable />
      <EventsPanel />
      <AdvicePanel />
      {isProtecting && <protectDialog.Component onClose={() => setIsProtecting(false)} />}
    </>
  );
};
