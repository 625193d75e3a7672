// SPDX-License-Identifier: GPL-2.0
// Compiles only if the types generated from the OpenAPI description are usable. It is never run.
import createClient from "openapi-fetch";
import type { paths } from "./dfw";

const client = createClient<paths>();

export async function vportNames(): Promise<(string | undefined)[]> {
  const { data } = await client.POST("/operations/vport-list", { body: {} });
  // @ts-expect-error: the state is an enum
  data!.result.some((vport) => vport.state === "no-such-state");
  return data!.result.map((vport) => vport.name);
}

export async function dropReasons(): Promise<(string | null | undefined)[]> {
  const { data } = await client.POST("/operations/drops", { body: {} });
  return data!.result.map((drop) => drop.reason);
}

export async function policyTexts(): Promise<string[]> {
  const { data } = await client.GET("/policy");
  return data!.files.map((file) => file.text);
}
