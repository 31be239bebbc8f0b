import type { Member } from '@quorate/core/cluster/member';
import { Search } from 'lucide-react';
import { useEffect, useEffectEvent, useRef, useState } from 'react';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { followLink } from '../../lib/leave-guard';
import { useCurrentUser } from '../../lib/session/session-context';
import { toKeyCommand } from './shortcuts';

const palette = createLazyDialog(() => import('./palette').then((file) => file.Palette));
const help = createLazyDialog(() => import('./shortcuts-help').then((file) => file.ShortcutsHelp));
/** How long after "g" the second key of a page shortcut is accepted. */
const PREFIX_TIMEOUT_MS = 1_500;
/** The timestamp that means "g" was not pressed. Zero would mean the start of the page load. */
const NEVER = Number.NEGATIVE_INFINITY;

/**
 * The search button in the header. It also handles the global keyboard shortcuts, and opens the command palette and the
 * shortcut help.
 */
export const Commands = ({ members }: { readonly members: readonly Member[] }) => {
  const [open, setOpen] = useState<'palette' | 'help' | null>(null);
  const [text, setText] = useState('');
  const show = (dialog: 'palette' | 'help'): void => {
    if (open !== dialog) setText('');
    setOpen(dialog);
  };
  const { role } = useCurrentUser();
  const prefixPressedAtMs = useRef(NEVER);
  usePreloadDialogs(palette, help);
  const onKey = useEffectEvent((event: KeyboardEvent) => {
    // The user types ahead while the palette's code loads, and until its field has the focus.
    if (open === 'palette' && isTypedAhead(event)) {
      event.preventDefault();
      setText((typed) => (event.key === 'Backspace' ? typed.slice(0, -1) : typed + event.key));
      return;
    }
    // Use the event's timestamp, because a busy page may handle the event late.
    const command = toKeyCommand(
      toKeyPress(event),
      event.timeStamp - prefixPressedAtMs.current < PREFIX_TIMEOUT_MS,
      role,
    );
    prefixPressedAtMs.current = command?.kind === 'prefix' ? performance.now() : NEVER;
    if (command === null || command.kind === 'prefix') return;
    // While a dialog of the page is open, ignore all shortcuts except the one for the palette.
    if (
      open === null &&
      command.kind !== 'palette' &&
      document.querySelector('[role="dialog"]:not([popover]), [role="alertdialog"]')
    )
      return;
    event.preventDefault();
    if (command.kind !== 'go') show(command.kind);
    else followLink(command.path);
  });
  useEffect(() => {
    const stop = new AbortController();
    document.addEventListener('keydown', (event) => onKey(event), { signal: stop.signal });
    return () => stop.abort();
  }, []);
  const close = (): void => setOpen(null);
  return (
    <>
      <button
        type="button"
        onClick={() => show('palette')}
        className="flex h-8 items-center gap-2 rounded-md border border-line bg-surface px-2.5 text-soft hover:bg-raised hover:text-ink"
      >
        <Search aria-hidden className="size-4 shrink-0" />
        <span className="max-sm:sr-only">Search</span>
        <kbd className="rounded-sm border border-line bg-raised px-1 font-mono text-xs max-lg:hidden">Ctrl K</kbd>
      </button>
      {open === 'palette' && (
        <palette.Component
          members={members}
          text={text}
          onText={setText}
          onHelp={() => setOpen('help')}
          onClose={close}
        />
      )}
      {open === 'help' && <help.Component onClose={close} />}
    </>
  );
};

const isTypedAhead = ({ key, ctrlKey, metaKey, target }: KeyboardEvent): boolean =>
  (key.length === 1 || key === 'Backspace') &&
  !ctrlKey &&
  !metaKey &&
  !(target instanceof HTMLElement && target.matches('[data-palette-field]'));

const toKeyPress = (event: KeyboardEvent) => {
  const { key, ctrlKey, metaKey, altKey, target } = event;
  const isTyping =
    target instanceof HTMLElement &&
    target.matches('input:not([type="checkbox"], [type="radio"]), textarea, select, [contenteditable]');
  return { key, ctrlKey, metaKey, altKey, isTyping };
};
