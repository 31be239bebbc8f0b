import { type ComponentProps, type ReactNode, useId } from 'react';

type TextFieldProps = Omit<ComponentProps<'input'>, 'className' | 'id' | 'onChange'> & {
  readonly label: ReactNode;
  readonly hint?: ReactNode;
  /** The validation error, or null if the value is valid. */
  readonly error?: string | null;
  readonly mono?: boolean;
  readonly onValue: (value: string) => void;
};

/** A single-line input. The label, hint and error are associated with it for screen readers. */
export const TextField = ({ label, hint, error = null, mono = false, onValue, ...rest }: TextFieldProps) => {
  const id = useId();
  const noteId = `${id}-note`;
  const note = error ?? hint;
  return (
    <div className="flex flex-col gap-1">
      <label htmlFor={id} className="text-sm font-medium">
        {label}
      </label>
      <input
        // The browser's validation popup covers the hint, but it includes the title.
        title={rest.pattern !== undefined && typeof hint === 'string' ? hint : undefined}
        {...rest}
        id={id}
        onChange={(event) => onValue(event.target.value)}
        aria-invalid={error === null ? undefined : true}
        aria-describedby={note ? noteId : undefined}
        className={`h-9 w-full min-w-0 rounded-md border bg-surface px-2.5 placeholder:text-faint ${mono ? 'font-mono text-xs' : 'text-sm'} ${error === null ? 'border-field' : 'border-critical'}`}
      />
      {note && (
        <p id={noteId} className={`text-xs ${error === null ? 'text-faint' : 'text-critical'}`}>
          {note}
        </p>
      )}
    </div>
  );
};
