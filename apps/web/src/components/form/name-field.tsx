/** The field for the name of a new record. It shows the server's error if the name is taken. */
import { type ComponentProps, createContext, use, useEffect, useState } from 'react';
import { type FieldValues, useFormContext } from 'react-hook-form';
import type { ApiFailure } from '../../lib/api-failure';
import { FormText } from './fields';

type TakenName = { readonly message: string | null; readonly setHasField: (hasField: boolean) => void };

/** Passes the `takenName` of `useTakenName` to the `NameField` of a form. */
export const TakenNameContext = createContext<TakenName | null>(null);

/**
 * Decides where a form shows the failure of its request.
 *
 * @returns `takenName` for `TakenNameContext`, and `otherFailure`, which is null if a `NameField` shows the failure.
 */
export const useTakenName = (failure: ApiFailure | null) => {
  const [hasField, setHasField] = useState(false);
  const message = hasField && failure?.isNameTaken ? failure.message : null;
  return { takenName: { message, setHasField }, otherFailure: message === null ? failure : null };
};

type NameFieldProps<Values extends FieldValues, Input> = Omit<
  ComponentProps<typeof FormText<Values, Input>>,
  'label' | 'externalError'
> & { readonly label?: string };

/** If the name is taken, the field gets the focus and shows the error until the user changes the name. */
export const NameField = <Values extends FieldValues, Input>({ onValue, ...props }: NameFieldProps<Values, Input>) => {
  const { message = null, setHasField } = use(TakenNameContext) ?? {};
  const { setFocus } = useFormContext<Values>();
  const [isEdited, setIsEdited] = useState(false);
  useEffect(() => {
    setHasField?.(true);
    return () => setHasField?.(false);
  }, [setHasField]);
  useEffect(() => {
    setIsEdited(false);
    if (message !== null) setFocus(props.name);
  }, [message, setFocus, props.name]);
  const error = message === null || isEdited ? null : `${message} Choose a different name.`;
  return (
    <>
      <FormText
        label="Name"
        mono
        required
        autoComplete="off"
        autoCapitalize="none"
        spellCheck={false}
        {...props}
        externalError={error}
        onValue={(value) => {
          setIsEdited(true);
          onValue?.(value);
        }}
      />
      {/* After Enter in this field, the focus does not move, so a screen reader would announce nothing. */}
      {error !== null && (
        <span role="alert" className="sr-only">
          The name is taken.
        </span>
      )}
    </>
  );
};
