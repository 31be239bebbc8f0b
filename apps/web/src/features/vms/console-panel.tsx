// The Console tab of a VM. The terminal and the VNC viewer are loaded on demand.

import { canManageProject } from '@quorate/core/access/project-access';
import type { VmConsoleInput } from '@quorate/core/api/vm-console';
import type { Vm } from '@quorate/core/api/vms';
import { isOff, isUnreported } from '@quorate/core/descriptions/blocked-operations';
import { describeRunningJob } from '@quorate/core/tasks/job-titles';
import { KeyRound, Maximize, SquareArrowOutUpRight } from 'lucide-react';
import { type ComponentProps, type KeyboardEvent, type ReactNode, Suspense, useRef, useState } from 'react';
import { Code, vmPagePath } from '../../components/compute-components';
import { usePreloadDialogs } from '../../components/lazy-dialog';
import { usePageContext } from '../../components/page-context';
import { createLazyComponent } from '../../lib/lazy-component';
import { toHref } from '../../lib/navigate';
import { useRoles } from '../../lib/project-context';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { CopyButton } from '../../ui/copy-button';
import { Empty } from '../../ui/empty';
import { IconButton } from '../../ui/icon-button';
import { Panel } from '../../ui/panel';
import { Segmented } from '../../ui/segmented';
import { StatusLabel } from '../../ui/status-label';
import type { CreatedVm } from './create-vm-page';
import type { SerialConsole } from './serial-console';
import type { ConsoleConnection } from './use-console';
import type { VncConsole, VncConsoleHandle } from './vnc-console';

const lazySerialConsole = createLazyComponent<ComponentProps<typeof SerialConsole>>(() =>
  import('./serial-console').then((file) => file.SerialConsole),
);
const lazyVncConsole = createLazyComponent<ComponentProps<typeof VncConsole>>(() =>
  import('./vnc-console').then((file) => file.VncConsole),
);
/** The number of consecutive connection failures that are retried without showing an error. */
const MAX_SILENT_FAILURES = 2;

type ConsoleKind = VmConsoleInput['kind'];

/** Returns the reason why the console cannot be opened now, or null if it can be opened. */
const getUnavailableReason = (vm: Vm, kind: ConsoleKind): string | null => {
  const isUnavailable = isUnreported(vm) || (kind === 'vnc' && (isOff(vm) || vm.status.state === 'starting'));
  if (!isUnavailable) return null;
  if (vm.status.task) return `${describeRunningJob(vm.status.task.kind)}…`;
  return isUnreported(vm)
    ? `Waiting for ${vm.status.node}. The console reconnects automatically.`
    : `${vm.metadata.fullName} is not running. Start the VM to use the VNC console.`;
};

const describeConnectionFailure = ({ failures, failure }: ConsoleConnection): string | null => {
  if (failures <= MAX_SILENT_FAILURES) return null;
  return failure
    ? `${failure.message} Retrying…`
    : 'Failed to connect to the console. Retrying… If you use a reverse proxy, it must support WebSockets.';
};

const describeEmptyConsole = (vm: Vm): string => {
  if (vm.status.task) return `${describeRunningJob(vm.status.task.kind)}…`;
  if (isOff(vm)) return `${vm.metadata.fullName} is not running. Start the VM to see its console output.`;
  return 'The guest has not written anything to the serial console yet. Press Enter, or try the VNC console.';
};

const KINDS = [
  { value: 'serial', label: 'Serial' },
  { value: 'vnc', label: 'VNC' },
] as const;

/** Installers and Windows do not use the serial port. */
const getDefaultKind = ({ spec, status }: Vm): ConsoleKind =>
  spec.iso || status.bootIso || spec.profile === 'windows' ? 'vnc' : 'serial';

type ConsolePanelProps = {
  readonly vm: Vm;
  /** Whether the console is in its own window. */
  readonly isWindow: boolean;
  /** The credentials of a VM that was just created. */
  readonly signIn: CreatedVm['signIn'];
};

/** Shows the console that the URL parameter `console` selects, or the one that suits the VM. */
export const ConsolePanel = ({ vm, isWindow, signIn }: ConsolePanelProps) => {
  const { disabledReasonFor } = usePageContext();
  const [query, updateQuery] = useQueryParams();
  // The console must not change when an installer ejects its CD.
  const [defaultKind] = useState(getDefaultKind(vm));
  const kind = KINDS.find(({ value }) => value === query.get('console'))?.value ?? defaultKind;
  usePreloadDialogs(lazySerialConsole, lazyVncConsole);
  if (!canManageProject(useRoles(), vm.metadata.project))
    return (
      <Panel title="Console">
        <Empty icon={KeyRound} title="Console access requires the operator or developer role">
          <p>{disabledReasonFor('developer')}</p>
        </Empty>
      </Panel>
    );
  const windowUrl = toHref(`${vmPagePath(vm.metadata.fullName, 'console')}&console=${kind}&window=1`);
  const controls = (
    <>
      <Segmented label="Console type" segments={KINDS} value={kind} onChange={(console) => updateQuery({ console })} />
      {!isWindow && (
        <IconButton
          icon={SquareArrowOutUpRight}
          label="Open in a new window"
          // Without `noopener`, the window would get a copy of this page's single-use session code.
          onClick={() => void open(windowUrl, '_blank', 'noopener,width=1100,height=850')}
        />
      )}
    </>
  );
  return <Console {...{ vm, kind, isWindow, signIn, controls }} />;
};

type ConsoleViewProps = ConsolePanelProps & { readonly kind: ConsoleKind; readonly controls: ReactNode };

/** Shows one console with its connection state and, if the console is unavailable, the reason. */
const Console = ({ vm, kind, isWindow, signIn, controls }: ConsoleViewProps) => {
  const { disabledReason } = usePageContext();
  const [connection, setConnection] = useState<ConsoleConnection>({ isOpen: false, failures: 0, failure: null });
  const [hasOutput, setHasOutput] = useState(false);
  const [isScreenReaderMode, setIsScreenReaderMode] = useState(false);
  const viewer = useRef<VncConsoleHandle>(null);
  const container = useRef<HTMLDivElement>(null);
  const keyboardHint = useRef<HTMLParagraphElement>(null);
  const unavailableReason = getUnavailableReason(vm, kind) ?? disabledReason;
  const consoleProps = { vm, canConnect: unavailableReason === null, onConnectionChange: setConnection };
  const connectedMessage = kind === 'serial' && !hasOutput ? describeEmptyConsole(vm) : null;
  const statusMessage = connection.isOpen
    ? connectedMessage
    : (unavailableReason ?? describeConnectionFailure(connection) ?? 'Connecting…');
  /** Handles Ctrl+], which moves the keyboard focus out of the console. */
  const releaseKeyboard = (event: KeyboardEvent): void => {
    if (!event.ctrlKey || event.altKey || (event.key !== ']' && event.code !== 'BracketRight')) return;
    event.preventDefault();
    event.stopPropagation();
    keyboardHint.current?.focus();
  };
  const onOutput = (): void => {
    // Focus the terminal on the first output, unless the user has already focused another control.
    if (!hasOutput && document.activeElement?.matches('body, main'))
      container.current?.querySelector('textarea')?.focus({ preventScroll: true });
    setHasOutput(true);
  };
  const actions = (
    <>
      {kind === 'serial' ? (
        <span className="text-xs text-soft">
          <Checkbox checked={isScreenReaderMode} onChange={setIsScreenReaderMode}>
            Screen reader mode
          </Checkbox>
        </span>
      ) : (
        <Button
          size="small"
          disabledReason={connection.isOpen ? null : 'The console is not connected.'}
          onClick={() => viewer.current?.sendCtrlAltDel()}
        >
          Send Ctrl-Alt-Del
        </Button>
      )}
      {controls}
      <IconButton
        icon={Maximize}
        label="Full screen"
        onClick={() => void container.current?.requestFullscreen?.().catch(() => undefined)}
      />
    </>
  );
  return (
    <Panel title="Console" note={<ConnectionMark isOpen={connection.isOpen} />} actions={actions} flush>
      {signIn && <GuestCredentials {...signIn} />}
      <div
        ref={container}
        onKeyDownCapture={releaseKeyboard}
        className={`relative overflow-hidden bg-[#000] p-2 -outline-offset-2 outline-accent focus-within:outline-2 ${isWindow ? 'h-[max(16rem,100dvh-9.5rem)]' : 'h-[max(22rem,100dvh-17rem)]'}`}
      >
        <Suspense>
          {kind === 'serial' ? (
            <lazySerialConsole.Component
              {...consoleProps}
              isScreenReaderMode={isScreenReaderMode}
              onOutput={onOutput}
            />
          ) : (
            <lazyVncConsole.Component {...consoleProps} ref={viewer} />
          )}
        </Suspense>
        <div
          role="status"
          className="pointer-events-none absolute inset-0 z-10 grid items-start justify-items-center px-6 pt-16"
        >
          {statusMessage && (
            <p className="max-w-md rounded-lg border border-line bg-surface px-4 py-3 text-center shadow-float">
              {statusMessage}
            </p>
          )}
        </div>
      </div>
      <p
        ref={keyboardHint}
        tabIndex={-1}
        className="rounded-b-xl px-4 py-2 text-xs text-faint focus-visible:-outline-offset-2"
      >
        Press <Code>Ctrl ]</Code> to release the keyboard.
      </p>
    </Panel>
  );
};

const ConnectionMark = ({ isOpen }: { readonly isOpen: boolean }) => (
  <span role="status" aria-label="Connection" className="flex">
    <StatusLabel tone={isOpen ? 'ok' : 'neutral'}>{isOpen ? 'connected' : 'not connected'}</StatusLabel>
  </span>
);

/** Shows the generated password of a VM that was just created. */
export const GuestCredentials = ({ user, password }: NonNullable<CreatedVm['signIn']>) =>
  password !== undefined && (
    <p className="flex flex-wrap items-center gap-x-1.5 border-b border-line px-4 py-2">
      <KeyRound aria-hidden className="size-4 text-faint" /> Sign in as <Code>{user}</Code> with the password{' '}
      <Code>{password}</Code>
      <CopyButton text={password} description="the password" />
      <span className="text-xs text-soft">Save this password now. It cannot be shown again.</span>
    </p>
  );
