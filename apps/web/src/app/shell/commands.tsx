'use client';

import type { Member } from '@quorate/core/cluster/member';
import { Search } from 'lucide-react';
import { useEffect, useEffectEvent, useRef, useState } from 'react';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { navigate } from '../../lib/navigate';
import { readKey } from './shortcuts';

const palette = createLazyDialog(() => import('./palette').then((file) => file.Palette));
const help = createLazyDialog(() => import('./shortcuts-help').then((file) => file.ShortcutsHelp));
/** How long `g` waits for the key of a page. */
const PREFIX_MS = 1_500;
/** It was not pressed. Not 0: that is when the page began to load. */
const NEVER = Number.NEGATIVE_INFINITY;

/** Palette, help and keys, and the button that opens the palette. */
export const Commands = ({ members }: { readonly members: readonly Member[] }) => {
  const [open, setOpen] = useState<'palette' | 'help' | null>(null);
  const gAtMs = useRef(NEVER);
  usePreloadDialogs(palette, help);
  const onKey = useEffectEvent((event: KeyboardEvent) => {
    // When it was pressed, not when a busy page came to it.
    const command = readKey(keyOf(event), event.timeStamp - gAtMs.current < PREFIX_MS);
    gAtMs.current = command?.do === 'prefix' ? performance.now() : NEVER;
    if (command === null || command.do === 'prefix') return;
    // A dialog of a page is not to be covered.
    if (
      open === null &&
      command.do !== 'palette' &&
      document.querySelector('[role="dialog"]:not([popover]), [role="alertdialog"]')
    )
      return;
    event.preventDefault();
    if (command.do === 'go') navigate(command.path);
    else setOpen(command.do);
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
        onClick={() => setOpen('palette')}
        className="flex h-8 items-center gap-2 rounded-md border border-line bg-surface px-2.5 text-soft hover:bg-raised hover:text-ink"
      >
        <Search aria-hidden className="size-4 shrink-0" />
        <span className="max-sm:sr-only">Search</span>
        <kbd className="rounded-sm border border-line bg-raised px-1 font-mono text-xs max-lg:hidden">Ctrl K</kbd>
      </button>
      {open === 'palette' && <palette.Part members={members} onHelp={() => setOpen('help')} onClose={close} />}
      {open === 'help' && <help.Part onClose={close} />}
    </>
  );
};

const keyOf = (event: KeyboardEvent) => {
  const { key, ctrlKey, metaKey, altKey, target } = event;
  const isTyping =
    target instanceof HTMLElement &&
    target.matches('input:not([type="checkbox"], [type="radio"]), textarea, select, [contenteditable]');
  return { key, ctrlKey, metaKey, altKey, isTyping };
};
