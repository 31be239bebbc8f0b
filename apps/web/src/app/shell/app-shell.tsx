import { useSearchParams } from 'next/navigation';
import type { ReactNode } from 'react';
import { Announcer } from '../../components/announcer';
import { ClockProvider } from '../../components/clock';
import { WithStatusLine } from '../../components/status-line';
import { useLive } from '../../lib/live/live-context';
import { NavRail } from './nav-rail';
import { ReloadNotice } from './reload-notice';
import { ServingNotice } from './serving-notice';
import { ShellHeader } from './shell-header';
import { useAnnouncement } from './use-announcement';

type AppShellProps = {
  /** The path of the current page. */
  readonly path: string;
  readonly children: ReactNode;
};

/** The layout around every page: the navigation, the header and the status line. */
export const AppShell = ({ path, children }: AppShellProps) => {
  const { status, receivedAtMs } = useLive();
  const announcement = useAnnouncement(status);
  // A console in its own window has no navigation.
  const isWindow = useSearchParams().has('window');
  return (
    <ClockProvider offsetMs={status ? Date.parse(status.observedAt) - receivedAtMs : 0}>
      {!isWindow && <NavRail path={path} />}
      <div className={isWindow ? undefined : 'lg:pl-48'}>
        {!isWindow && <ShellHeader path={path} status={status} />}
        <main
          id="main"
          tabIndex={-1}
          className="mx-auto flex max-w-[140rem] flex-col gap-3 px-4 py-3 outline-none sm:px-6"
        >
          <WithStatusLine>
            <ServingNotice />
            {status && <ReloadNotice status={status} />}
            {children}
          </WithStatusLine>
        </main>
      </div>
      <Announcer text={announcement} />
    </ClockProvider>
  );
};
