import type { ClusterStatus } from '@quorate/core/api/cluster';
import { RotateCw, X } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import { type ReactNode, useEffect, useRef, useState } from 'react';
import { Announcer } from '../../components/announcer';
import { BrandMark } from '../../components/brand-mark';
import { ClockProvider } from '../../components/clock';
import { detectHomeReplicaChange } from '../../components/describe-serving';
import { ServingBanner } from '../../components/serving-banner';
import { StatusMessage, WithStatusLine } from '../../components/status-line';
import { useServing } from '../../lib/api-context';
import { formatList } from '../../lib/format';
import { useLive } from '../../lib/live/live-context';
import { getHomeUrl } from '../../lib/navigate';
import { Button } from '../../ui/button';
import { IconButton } from '../../ui/icon-button';
import { describeChanges } from './describe-changes';
import { NavList } from './nav-list';
import { findNewReplicas } from './new-replicas';
import { ShellHeader } from './shell-header';
import { useFault } from './use-fault';

/** The delay between readiness probes doubles up to the limit, and starts again when a voter leaves or returns. */
const PROBE_DELAY_MS = { first: 1_000, limit: 15_000 } as const;

type HomeReplica = {
  /** True if the home replica is ready but not in use. */
  readonly isBack: boolean;
  /** Switches back to the home replica, unless it turns out not to be ready. */
  readonly goBack: () => void;
};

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

/** The fixed navigation sidebar for wide windows. */
const NavRail = ({ path }: { readonly path: string }) => (
  <aside
    className="fixed inset-y-0 left-0 z-30 hidden w-48 flex-col gap-3 overflow-y-auto border-r border-line bg-surface px-3 pt-2 pb-4 lg:flex"
    aria-label="Navigation"
  >
    <div className="flex h-8 items-center gap-2.5 px-2.5">
      <BrandMark />
      <span className="text-base font-semibold tracking-tight">Quorate</span>
    </div>
    <NavList path={path} />
  </aside>
);

/**
 * Returns a description of the latest cluster change for screen readers, or an empty string before the first change.
 */
const useAnnouncement = (status: ClusterStatus | undefined): string => {
  const previous = useRef<ClusterStatus | undefined>(undefined);
  const [text, setText] = useState('');
  useEffect(() => {
    if (!status) return;
    const lines = previous.current ? describeChanges(previous.current, status) : [];
    previous.current = status;
    if (lines.length > 0) setText(lines.join(' '));
  }, [status]);
  return text;
};

/**
 * Shows the failover banner until the user dismisses it. The banner reappears after the next failover, and when the
 * home replica (which served the page) becomes available again.
 */
const ServingNotice = () => {
  const serving = useServing();
  const home = getHomeUrl();
  const { isBack, goBack } = useHomeReplica(home);
  const [dismissedKey, setDismissedKey] = useState('');
  const { status } = useLive();
  const fault = useFault();
  const [homeId, setHomeId] = useState<string | null>(null);
  // Record the ID only before the first failover. Afterward, the displayed status may come from another replica.
  if (homeId === null && status && serving.left === null && serving.url === home) setHomeId(status.servedBy.memberId);
  // The status of a user with the member role lists no replicas.
  const homeChange =
    status && status.members.length > 0 && homeId !== null && serving.url !== home
      ? detectHomeReplicaChange(status.members, { id: homeId, home })
      : null;
  const bannerKey = `${serving.left?.atMs} ${isBack} ${homeChange?.kind}`;
  if (fault !== null && fault !== 'unreachable') return null;
  if (serving.phase === 'serving' && (serving.left === null || bannerKey === dismissedKey)) return null;
  return (
    <ServingBanner
      serving={serving}
      home={home}
      homeChange={homeChange}
      onReturn={isBack ? goBack : null}
      onDismiss={() => setDismissedKey(bannerKey)}
    />
  );
};

/**
 * Probes the home replica (the page's origin) while another replica serves the API. The dashboard does not switch back
 * automatically, because the current replica works.
 */
const useHomeReplica = (home: string): HomeReplica => {
  const { url, isReady, use } = useServing();
  const hasFailedOver = url !== home;
  const [isBack, setIsBack] = useState(false);
  const reachable = useLive().status?.quorum.reachable;
  // biome-ignore lint/correctness/useExhaustiveDependencies: a change of `reachable` restarts the probes
  useEffect(() => {
    setIsBack(false);
    if (!hasFailedOver) return;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isStopped = false;
    const probe = async (delayMs: number): Promise<void> => {
      const isHomeReady = await isReady(home);
      if (isStopped) return;
      setIsBack(isHomeReady);
      timer = setTimeout(() => void probe(Math.min(2 * delayMs, PROBE_DELAY_MS.limit)), delayMs);
    };
    void probe(PROBE_DELAY_MS.first);
    return () => {
      isStopped = true;
      clearTimeout(timer);
    };
  }, [hasFailedOver, home, isReady, reachable]);
  return { isBack: hasFailedOver && isBack, goBack: () => void use(home).then(setIsBack) };
};

/**
 * Suggests a reload after a replica has joined. The page's Content-Security-Policy lists the replicas that it may call,
 * so the page cannot fail over to a new replica until it is reloaded.
 */
const ReloadNotice = ({ status }: { readonly status: ClusterStatus }) => {
  const members = status.replicas ?? status.members;
  const [initialMembers] = useState(members);
  const [dismissed, setDismissed] = useState('');
  const fault = useFault();
  const names = findNewReplicas(initialMembers, members);
  const text = formatList(names);
  if (fault !== null || names.length === 0 || text === dismissed) return null;
  return (
    <StatusMessage
      topic="cluster"
      tone="info"
      role="status"
      title={`${text} joined the cluster after you opened the dashboard`}
      actions={
        <>
          <Button size="small" icon={RotateCw} onClick={() => location.reload()}>
            Reload
          </Button>
          <IconButton icon={X} label="Dismiss" onClick={() => setDismissed(text)} />
        </>
      }
    >
      <p>
        Reload the page so that the dashboard can fail over to new hosts if {status.servedBy.name} fails. You stay
        signed in.
      </p>
    </StatusMessage>
  );
};
