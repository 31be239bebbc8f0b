package provider

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"

	"terraform-provider-quorate/internal/api"
)

func TestCheckDisks(t *testing.T) {
	type disks = map[string]diskModel
	disk := diskModel{Image: new("os"), SizeMiB: new(int64(8)), Pool: new("local")}
	moved := diskModel{Pool: new("ceph")}
	for want, planned := range map[string]disks{
		"<nil>":                        {"0": moved, "1": {}, "2": moved, "3": {}},
		"must contain the system disk": {"2": disk},
		"key of disk 3 to 1":           {"0": disk, "3": {}},
		"would destroy its data":       {"0": disk, "2": {Image: new("other")}},
		"cannot shrink":                {"0": {SizeMiB: new(int64(7))}},
		"migrate together":             {"0": moved, "2": disk},
	} {
		if got := fmt.Sprint(checkDisks(disks{"0": disk, "2": disk}, planned)); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestMACAddressesKeepTheirSpelling(t *testing.T) {
	const canonical = "00:50:56:ab:cd:ef"
	for _, spelling := range []string{"00:50:56:AB:CD:EF", "00-50-56-AB-CD-EF", "0050.56ab.cdef", "005056ABCDEF"} {
		configured := []nicModel{{Network: new("lan"), MAC: &spelling}}
		read := toNICModels(configured, []api.VmNic{{Network: "lan", Mac: "52:54:00:00:00:01"}, {Network: "lan", Mac: canonical}})
		if *read[0].MAC != "52:54:00:00:00:01" || *read[1].MAC != spelling {
			t.Errorf("%s: got %s and %s", spelling, *read[0].MAC, *read[1].MAC)
		}
		if retainNICs([]nicModel{{Network: new("lan"), MAC: new(canonical)}}, configured)[0].MAC == nil {
			t.Errorf("%s counts as another NIC", spelling)
		}
	}
}

func TestImageReferencesKeepTheirSpelling(t *testing.T) {
	for _, test := range []struct{ prior, reported, want string }{
		{"ubuntu-24.04", "ubuntu-24.04@shop", "ubuntu-24.04"},
		{"os@shop", "os@shop", "os@shop"},
		{"os@default", "os", "os@default"},
		{"os", "other@shop", "other"},
		{"debian/13", "debian-13-x86_64-1a2b3c4d", "debian/13"},
		{"debian/12", "debian-13-x86_64-1a2b3c4d", "debian-13-x86_64-1a2b3c4d"},
	} {
		if got := *imageNames.toReference(&test.prior, &test.reported); got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestRestoredDiskDoesNotCauseAReplacement(t *testing.T) {
	configured := diskModel{Image: new("os")}
	restored := toDiskModels(map[string]diskModel{"0": configured}, []api.VmDisk{{}})
	if hasNewImage(restored["0"], configured) {
		t.Error("the disk has lost its image")
	}
}

func TestNICsAreMatchedByMACAndThenByNetwork(t *testing.T) {
	nic := func(network, mac string) nicModel { return nicModel{Network: &network, MAC: &mac} }
	prior := []nicModel{nic("a", "1"), nic("b", "2"), nic("b", "3")}
	got := retainNICs(prior, []nicModel{{Network: new("b")}, nic("b", "2"), nic("c", "1")})
	if !reflect.DeepEqual(got, []nicModel{prior[2], prior[1], {}}) {
		t.Errorf("got the MAC addresses %q, %q and %q", deref(got[0].MAC), deref(got[1].MAC), deref(got[2].MAC))
	}
}

func TestParseMiB(t *testing.T) {
	for size, want := range map[string]int64{"16MiB": 16, "1536MiB": 1536, "2GiB": 2048, "4TiB": 4 << 20} {
		if got, err := parseMiB(size); got != want || err != nil {
			t.Errorf("%s: got %d, %v", size, got, err)
		}
	}
	if _, err := parseMiB("2GB"); err == nil {
		t.Error("a decimal unit was accepted")
	}
}

func TestOmittedHAIsLeftToTheCluster(t *testing.T) {
	ha := vmAttributes()["ha"].(schema.BoolAttribute)
	if ha.Default != nil || !ha.Computed || !ha.Optional {
		t.Error("the provider overrides the HA setting that the default pool implies")
	}
}

func TestUserDataChangesBetweenTextAndBase64(t *testing.T) {
	text := cloudInitModel{UserData: new("a")}
	binary := cloudInitModel{UserDataBase64: new("Yg==")}
	lenient := cloudInitModel{UserDataBase64: new("Yg=="), AllowInvalid: new(true)}
	for want, models := range map[string][2]cloudInitModel{
		`{"userDataBase64":"Yg=="}`:                     {text, binary},
		`{"allowInvalid":true,"userDataBase64":"Yg=="}`: {{}, lenient},
		`{"userData":"a"}`:                              {binary, text},
		`{"userData":null}`:                             {binary, {}},
		`{}`:                                            {binary, lenient},
	} {
		got, _ := json.Marshal(cloudInitChange(vmModel{CloudInit: &models[0]}, vmModel{CloudInit: &models[1]}))
		if string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
