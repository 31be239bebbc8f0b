import { Check, Copy, X } from 'lucide-react';
import { useEffect, useState } from 'react';
import { IconButton } from './icon-button';

type CopyState = 'idle' | 'copied' | 'failed';
const icons = { idle: Copy, copied: Check, failed: X } as const satisfies Record<CopyState, unknown>;
const FEEDBACK_MS = 2_000;

type CopyButtonProps = {
  readonly text: string;
  /** Describes the copied text in the accessible name, such as "member id of r1". */
  readonly description: string;
};

/** A button that copies a text to the clipboard and briefly shows whether that succeeded. */
export const CopyButton = ({ text, description }: CopyButtonProps) => {
  const [state, setState] = useState<CopyState>('idle');
  useEffect(() => {
    if (state === 'idle') return;
    const timer = setTimeout(() => setState('idle'), FEEDBACK_MS);
    return () => clearTimeout(timer);
  }, [state]);
  const labels = {
    idle: `Copy ${description}`,
    copied: `Copied ${description}`,
    failed: `Could not copy ${description}. Select the text and copy it manually.`,
  } as const;
  return (
    <>
      <IconButton
        icon={icons[state]}
        label={labels[state]}
        size="small"
        onClick={() => void copyText(text).then((isCopied) => setState(isCopied ? 'copied' : 'failed'))}
      />
      <span role="status" className="sr-only">
        {state === 'idle' ? '' : labels[state]}
      </span>
    </>
  );
};

/**
 * Copies a text to the clipboard, and returns false if the browser denies it. The dashboard is often served over plain
 * HTTP, where `navigator.clipboard` does not exist, so this falls back to copying a selection.
 */
const copyText = async (text: string): Promise<boolean> => {
  if (navigator.clipboard !== undefined) {
    return navigator.clipboard.writeText(text).then(
      () => true,
      () => copyBySelection(text),
    );
  }
  return copyBySelection(text);
};

const copyBySelection = (text: string): boolean => {
  const focused = document.activeElement;
  const field = document.createElement('textarea');
  field.value = text;
  field.className = 'sr-only';
  // Add the field to the open dialog, if any, so that the dialog's focus trap does not clear the selection.
  (document.querySelector('[role="dialog"], [role="alertdialog"]') ?? document.body).append(field);
  field.select();
  const isCopied = document.execCommand('copy');
  field.remove();
  if (focused instanceof HTMLElement) focused.focus();
  return isCopied;
};
