// Signing in with a token or a one-time link, and signing out.

import type { VNode } from "preact";
import { useEffect } from "preact/hooks";
import { health, request, signInNeeded } from "../api";
import { Title } from "../parts/basics";
import { setParams } from "../route";

async function signIn(path: string, headers: HeadersInit): Promise<void> {
  signInNeeded.value = await request(path, { method: "POST", headers }).then(
    () => null,
    (error: Error) => error.message,
  );
  health.value = {};
}

export function Redeem({ ticket }: { ticket: string }): VNode {
  useEffect(() => {
    void signIn("tickets/redeem", { "muster-ticket": ticket }).then(() => setParams({ ticket: "" }));
  }, [ticket]);
  return <p aria-busy="true">Signing in…</p>;
}

export function SignIn(): VNode {
  const submit = (event: Event): void => {
    event.preventDefault();
    const token = String(new FormData(event.target as HTMLFormElement).get("token"));
    // Tokens are ASCII. Copying from a chat or a file adds spaces and invisible marks.
    void signIn("session", { authorization: `Bearer ${token.replace(/[^!-~]/g, "")}` });
  };
  return (
    <>
      <Title text="Sign in" />
      {signInNeeded.value && (
        <p class="notice" role="alert">
          {signInNeeded.value}
        </p>
      )}
      <p>
        Open the link that <code>muster open</code> prints, or paste a token. This browser will only be able to read.
      </p>
      <form class="controls" onSubmit={submit}>
        <input type="password" name="token" aria-label="Token" placeholder="Token" autocomplete="off" required />
        <button type="submit">Sign in</button>
      </form>
    </>
  );
}

export function SignOut(): VNode {
  const signOut = (): Promise<void> =>
    request("session", { method: "DELETE" }).then(
      () => location.reload(),
      (error: Error) => alert(`Not signed out: ${error.message}`),
    );
  return (
    <button type="button" onClick={signOut}>
      Sign out
    </button>
  );
}
