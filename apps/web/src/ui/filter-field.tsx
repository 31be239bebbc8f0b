import { type ComponentProps, useEffect, useId, useRef, useState } from 'react';

/** The delay between the last keystroke and the call to `onValue`. */
const DEBOUNCE_MS = 250;

type FilterFieldProps = Omit<ComponentProps<'input'>, 'className' | 'id' | 'value' | 'onChange'> & {
  readonly label: string;
  /** Shows the label only to screen readers. */
  readonly isLabelHidden?: boolean;
  readonly value: string;
  /** Called when the user pauses typing, presses Enter or leaves the field. */
  readonly onValue: (value: string) => void;
};

/** A debounced text input that filters a list. */
export const FilterField = ({ label, isLabelHidden = false, value, onValue, ...rest }: FilterFieldProps) => {
  const id = useId();
  const [text, setText] = useState(value);
  const committedValue = useRef(value);
  // The parent changed the value, for example because the filter was cleared or a link was opened.
  if (committedValue.current !== value) {
    committedValue.current = value;
    setText(value);
  }
  const commit = (): void => {
    const next = text.trim();
    if (next === committedValue.current) return;
    committedValue.current = next;
    onValue(next);
  };
  const latestCommit = useRef(commit);
  latestCommit.current = commit;
  // biome-ignore lint/correctness/useExhaustiveDependencies: each keystroke restarts the debounce timer
  useEffect(() => {
    const timer = setTimeout(() => latestCommit.current(), DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return (
    <div className="flex min-w-0 flex-col gap-1">
      <label htmlFor={id} className={isLabelHidden ? 'sr-only' : 'text-xs font-medium text-soft'}>
        {label}
      </label>
      <input
        autoComplete="off"
        spellCheck={false}
        {...rest}
        id={id}
        value={text}
        onChange={(event) => setText(event.target.value)}
        onBlur={commit}
        onKeyDown={(event) => event.key === 'Enter' && commit()}
        className="h-8 w-full min-w-0 rounded-md border border-field bg-surface px-2 text-sm placeholder:text-faint"
      />
    </div>
  );
};
