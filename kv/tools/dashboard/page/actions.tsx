/** Buttons for actions, and the dialog that confirms one and shows its outcome. */
import { createContext, type ComponentChildren, type JSX } from 'preact';
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Action, ActionResponse } from '../api-types.ts';
import { act } from './client.ts';
import { useDashboard } from './context.ts';
import { refreshAll } from './poll.ts';

/** It is captured at the click, so later polls change neither what the dialog says nor what the action does. */
interface Request {
  readonly action: Action;
  readonly label: string;
  /** Names what the action applies to, and its consequences. */
  readonly question: string;
}

const OpenDialog = createContext<(request: Request) => void>(() => undefined);

/** It is hidden on a read-only dashboard. */
export function ActionButton(request: Request): JSX.Element | null {
  const open = useContext(OpenDialog);
  if (!useDashboard().cluster.mayAct) return null;
  return (
    <button type="button" onClick={() => open(request)}>
      {request.label}
    </button>
  );
}

export function ActionProvider({ children }: { readonly children: ComponentChildren }): JSX.Element {
  const [request, setRequest] = useState<Request | null>(null);
  return (
    <OpenDialog.Provider value={setRequest}>
      {children}
      {request !== null && <ActionDialog request={request} onClose={() => setRequest(null)} />}
    </OpenDialog.Provider>
  );
}

function ActionDialog({
  request: { action, label, question },
  onClose,
}: {
  readonly request: Request;
  readonly onClose: () => void;
}): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const editor = useRef<HTMLTextAreaElement>(null);
  const cancel = useRef<HTMLButtonElement>(null);
  const [outcome, setOutcome] = useState<ActionResponse | 'running' | null>(null);
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const result = outcome === 'running' ? null : outcome;
  // A state that was refused can be corrected. Any other action is decided once.
  const isOpen = outcome === null || (action.kind === 'replace' && result?.ok === false);
  // The second click of a double click may land on a button of the dialog.
  const once =
    (fn: () => unknown) =>
    (event: MouseEvent): unknown =>
      event.detail > 1 || fn();
  const confirm = async (): Promise<void> => {
    setOutcome('running');
    cancel.current?.focus();
    setOutcome(await act(action.kind === 'replace' ? { ...action, json: editor.current?.value ?? '' } : action));
    refreshAll();
  };
  return (
    <dialog ref={dialog} aria-label={label} onClose={onClose}>
      <p>{question}</p>
      {action.kind === 'replace' && (
        <textarea ref={editor} aria-label="State as JSON" spellcheck={false} defaultValue={action.json} />
      )}
      <p role="status" class={result?.ok === false ? 'bad' : ''}>
        {outcome === 'running' ? 'Working …' : result?.text}
      </p>
      <div class="tools">
        <button type="button" ref={cancel} onClick={once(() => dialog.current?.close())}>
          {isOpen ? 'Back' : 'Close'}
        </button>
        {isOpen && (
          <button type="button" class="sure" onClick={once(confirm)}>
            Confirm {label.charAt(0).toLowerCase() + label.slice(1)}
          </button>
        )}
      </div>
    </dialog>
  );
}
