'use client';

import { roleAllows } from '@quorate/core/access/role-allows';
import type { VmConsoleInput } from '@quorate/core/api/vm-console';
import type { Vm } from '@quorate/core/api/vms';
import { KeyRound, Maximize } from 'lucide-react';
import { type ComponentProps, type KeyboardEvent, Suspense, useRef, useState } from 'react';
import { Code } from '../../components/compute-parts';
import { useFrame } from '../../components/frame';
import { usePreloadDialogs } from '../../components/lazy-dialog';
import { createLazyPart } from '../../lib/lazy-part';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { CopyButton } from '../../ui/copy-button';
import { Empty } from '../../ui/empty';
import { IconButton } from '../../ui/icon-button';
import { Panel } from '../../ui/panel';
import { ToneMark } from '../../ui/tone-mark';
import type { Made } from './create-machine-dialog';
import { doingOf, isOff } from './describe-machine';
import type { Screen, ScreenConsole } from './screen-console';
import type { SerialConsole } from './serial-console';
import type { ConsoleLine } from './use-console';

const serial = createLazyPart<ComponentProps<typeof SerialConsole>>(() =>
  import('./serial-console').then((file) => file.SerialConsole),
);
const screen = createLazyPart<ComponentProps<typeof ScreenConsole>>(() =>
  import('./screen-console').then((file) => file.ScreenConsole),
);
/** So many attempts may fail before anybody is bothered with why. */
const QUIET_FAILURES = 2;

type Kind = VmConsoleInput['kind'];

/** Why it cannot be had now; null: it can. */
const whyNot = (vm: Vm, kind: Kind): string | null => {
  const isComing = vm.state === 'unknown' || (kind === 'vnc' && (isOff(vm) || vm.state === 'starting'));
  if (!isComing) return null;
  if (vm.task) return `${doingOf(vm.task.kind)}…`;
  return vm.state === 'unknown'
    ? `Waiting for node ${vm.node}. The console reconnects automatically when the node responds.`
    : `${vm.name} is not running. Start the VM to use the VNC console.`;
};

const troubleOf = ({ failures, failure }: ConsoleLine): string | null => {
  if (failures <= QUIET_FAILURES) return null;
  return failure
    ? `${failure.message} Retrying…`
    : 'Failed to connect to the console. Retrying… If you use a reverse proxy, it must support WebSockets.';
};

const silenceOf = (vm: Vm): string => {
  if (vm.task) return `${doingOf(vm.task.kind)}…`;
  if (isOff(vm)) return `${vm.name} is not running. Start the VM to see its console output.`;
  return 'The guest has not written anything to the serial console yet. Press Enter, or try the VNC console. Some guests do not use the serial port.';
};

/** Console or screen of a machine: whether it is there, and why not. */
export const ConsolePanel = ({
  vm,
  kind,
  signIn,
}: {
  readonly vm: Vm;
  readonly kind: Kind;
  readonly signIn: Made['signIn'];
}) => {
  const { refusal, refusalFor, reader } = useFrame();
  usePreloadDialogs(serial, screen);
  const [line, setLine] = useState<ConsoleLine>({ isOpen: false, failures: 0, failure: null });
  const [hasSpoken, setHasSpoken] = useState(false);
  const [isReadAloud, setIsReadAloud] = useState(false);
  const viewer = useRef<Screen>(null);
  const box = useRef<HTMLDivElement>(null);
  const wayOut = useRef<HTMLParagraphElement>(null);
  const title = kind === 'serial' ? 'Serial console' : 'VNC console';
  if (!roleAllows(reader.role, 'operator'))
    return (
      <Panel title={title}>
        <Empty icon={KeyRound} title="Console access requires the operator role">
          <p>{refusalFor('operator')}</p>
        </Empty>
      </Panel>
    );
  const obstacle = whyNot(vm, kind) ?? refusal;
  const shared = { vm, mayDial: obstacle === null, onLine: setLine };
  const words = line.isOpen
    ? kind === 'serial' && !hasSpoken
      ? silenceOf(vm)
      : null
    : (obstacle ?? troubleOf(line) ?? 'Connecting…');
  const leave = (event: KeyboardEvent): void => {
    if (!event.ctrlKey || event.altKey || (event.key !== ']' && event.code !== 'BracketRight')) return;
    event.preventDefault();
    event.stopPropagation();
    wayOut.current?.focus();
  };
  const onSpeech = (): void => {
    // Not from somebody who is busy elsewhere.
    if (!hasSpoken && document.activeElement?.matches('body, main'))
      box.current?.querySelector('textarea')?.focus({ preventScroll: true });
    setHasSpoken(true);
  };
  const actions = (
    <>
      {kind === 'serial' ? (
        <span className="text-xs text-soft">
          <Checkbox checked={isReadAloud} onChange={setIsReadAloud}>
            Screen reader mode
          </Checkbox>
        </span>
      ) : (
        <Button
          size="small"
          disabledReason={line.isOpen ? null : 'The console is not connected.'}
          onClick={() => viewer.current?.sendCtrlAltDel()}
        >
          Send Ctrl-Alt-Del
        </Button>
      )}
      <IconButton
        icon={Maximize}
        label="Full screen"
        onClick={() => void box.current?.requestFullscreen?.().catch(() => undefined)}
      />
    </>
  );
  return (
    <Panel title={title} note={<LineMark isOpen={line.isOpen} />} actions={actions} flush>
      {signIn && <SignIn {...signIn} />}
      <div
        ref={box}
        onKeyDownCapture={leave}
        className="relative h-[max(22rem,100dvh-23rem)] overflow-hidden bg-[#000] p-2 -outline-offset-2 outline-accent focus-within:outline-2"
      >
        <Suspense>
          {kind === 'serial' ? (
            <serial.Part {...shared} isReadAloud={isReadAloud} onSpeech={onSpeech} />
          ) : (
            <screen.Part {...shared} ref={viewer} />
          )}
        </Suspense>
        <div
          role="status"
          className="pointer-events-none absolute inset-0 z-10 grid items-start justify-items-center px-6 pt-16"
        >
          {words && (
            <p className="max-w-md rounded-lg border border-line bg-surface px-4 py-3 text-center shadow-float">
              {words}
            </p>
          )}
        </div>
      </div>
      <p
        ref={wayOut}
        tabIndex={-1}
        className="rounded-b-xl px-4 py-2 text-xs text-faint focus-visible:-outline-offset-2"
      >
        Click the console to type. All keys are then sent to the guest. Press <Code>Ctrl ]</Code> to release the
        keyboard.
      </p>
    </Panel>
  );
};

const LineMark = ({ isOpen }: { readonly isOpen: boolean }) => (
  <span role="status" aria-label="Connection" className="flex">
    <ToneMark tone={isOpen ? 'ok' : 'neutral'}>{isOpen ? 'connected' : 'not connected'}</ToneMark>
  </span>
);

/** Shows the generated password of a VM that was just created. */
export const SignIn = ({ user, password }: NonNullable<Made['signIn']>) =>
  password !== undefined && (
    <p className="flex flex-wrap items-center gap-x-1.5 border-b border-line px-4 py-2">
      <KeyRound aria-hidden className="size-4 text-faint" /> Sign in as <Code>{user}</Code> with the password{' '}
      <Code>{password}</Code>
      <CopyButton text={password} what="the password" />
      <span className="text-xs text-soft">
        Save this password now. It cannot be shown again after you leave the VMs page.
      </span>
    </p>
  );
